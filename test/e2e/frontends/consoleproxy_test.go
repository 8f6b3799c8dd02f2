package frontends

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestConsoleCommand_LetsAnOperatorAcceptAndAnnounce(t *testing.T) {
	harness.Parallel(t)
	do := browse(t)
	c := harness.StartCluster(t, 3)
	year := fs.Document{Name: fs.DocumentSpace, Content: `[{"Date": "2026-01-01T00:00:00Z", "UsedBytes": 1024, "TotalBytes": 8192},
		{"Date": "2026-01-02T00:00:00Z", "UsedBytes": 2048, "TotalBytes": 8192}]`}
	meta := harness.DialMeta(t, c.Addrs())
	must.Eventually(t, time.Minute, func() error { return meta.PutDocument(t.Context(), year) }) // until the level has risen
	p := c.StartDfs("console", c.Addrs(), "console", "--http", c.Nodes[0].URL(""))
	p.WaitPrinted(time.Minute, "#key=")
	link := regexp.MustCompile(`http://\S+`).FindString(p.Output())
	bare, _, _ := strings.Cut(link, "#")
	do("stay out without the secret", chromedp.Navigate(bare), chromedp.WaitVisible(with("button", "Log in")))
	do("open the link", chromedp.Navigate("about:blank"), chromedp.Navigate(link), chromedp.WaitVisible(with("div", "Everything works")),
		chromedp.Evaluate[chromedp.Void](`if (location.href.includes('key')) throw new Error(location.href)`))

	do("get the command for a machine", click(with("nav/a", "Nodes")), click(with("button", "Add a machine")),
		click(with("button", "Show the command")), chromedp.WaitVisible(with("dialog//code", "join-token")), click(with("button", "Done")))
	down := c.Nodes[2]
	section := "section[@aria-label='Node " + down.Name + "']//button"
	do("announce maintenance", click(with(section, "Announce maintenance")), click(with("dialog//button", "Announce")),
		chromedp.WaitVisible(with("p", "The node is under maintenance")))
	do("end it", click(with(section, "End the maintenance")), click(with("dialog//button", "End")),
		chromedp.WaitVisible(with(section, "Announce maintenance")))

	down.Kill()
	do("accept a finding", click(with("nav/a", "Overview")),
		click("//div[b[contains(., 'is dead')]]//button"), chromedp.SendKeys("//input[@name='For']", "90min\n"),
		chromedp.WaitVisible(with("div[b='Accepted by an operator']/p", "is dead")))
	must.Succeed(t, rig.Want(rig.Operate(t, c, 0, "events"), "is accepted", "is under maintenance"))
	do("take that back", click(with("button", "Report it again")), click(with("dialog//button", "Report")),
		chromedp.WaitNotPresent(with("b", "Accepted by an operator")))
	do("see the year of space", chromedp.Reload(), chromedp.WaitVisible(with("section[h2='The year of space']/p", "were used")),
		chromedp.WaitVisible("//figure[@class='year']"))
}

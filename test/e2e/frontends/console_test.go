package frontends

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// action is something that a user does in a browser.
type action = chromedp.Action[chromedp.Void]

// browse starts a browser, and returns a function that runs actions in it. The test fails if a page has an
// error.
func browse(t *testing.T) func(what string, actions ...action) {
	t.Helper()
	program, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("chromium is not installed")
	}
	temp, err := os.MkdirTemp("", "c") // Chromium leaves files there, and does not start if the path is long
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(temp); err != nil {
			t.Error(err)
		}
	})
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(program),
		chromedp.UserDataDir(t.TempDir()), chromedp.WindowSize(1280, 900),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Env("TMPDIR="+temp))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium does not start as root otherwise
	}
	allocator, closeAll := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(closeAll)
	page, closePage := chromedp.NewContext(allocator, chromedp.WithErrorf(t.Logf), chromedp.WithListener(func(event any) {
		if e, ok := event.(*runtime.EventExceptionThrown); ok {
			t.Errorf("error in the page: %+v", e.ExceptionDetails)
		}
	}))
	t.Cleanup(closePage)
	if err := chromedp.Do(page); err != nil { // without a time-out, which would end the browser, too
		t.Fatal(err)
	}
	return func(what string, actions ...action) {
		t.Helper()
		ctx, cancel := context.WithTimeout(page, time.Minute)
		defer cancel()
		if err := chromedp.Do(ctx, actions...); err != nil {
			ctx, cancel := context.WithTimeout(page, 10*time.Second)
			defer cancel()
			text, _ := chromedp.Run(ctx, chromedp.Text("body")) // empty if the browser has ended
			t.Fatalf("%s: %v; the page says:\n%s", what, err, text)
		}
	}
}

// click waits until a mouse could click the element with an XPath, and clicks it in the same step. With
// chromedp.Click, the element may move between the two, when the page adds a preview above it.
func click(xpath string) action {
	return chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`(async () => {
		for (;;) {
			const e = document.evaluate(%q, document, null, XPathResult.FIRST_ORDERED_NODE_TYPE).singleNodeValue
			e?.scrollIntoView({ block: 'center' })
			const box = e?.getClientRects()[0]
			if (box && !e.disabled && e.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2))) {
				return e.click()
			}
			await new Promise((next) => setTimeout(next, 20))
		}
	})()`, xpath), chromedp.EvalAwaitPromise)
}

// with selects an element by its kind and a part of its text.
func with(kind, text string) string {
	return fmt.Sprintf("//%s[contains(normalize-space(.), %q)]", kind, text)
}

// slowness runs the page's code that looks for causes of slowness, on counters that were read five
// seconds apart: node c is slow and node b is busy, and of two mounts the one with fewer operations
// causes the work.
const slowness = `(async () => {
	const { observeActivity, slowness } = await import('/console/activity.js?test')
	const did = (seconds, ops, millis) => ({ Ops: 1 + ops * seconds, BusyNanos: ops * seconds * millis * 1e6, ReadBytes: 0, WriteBytes: 0 })
	const node = (ID, CPU) => ({ ID, State: 'alive', Load: { CPU } })
	const mount = (ID, Path, Activity) => ({ ID, Mount: { Path, Host: 'host' }, Activity })
	const at = (s) => ({
		Nodes: [{ ID: 'a', Activity: did(s, 9, 2) }, { ID: 'b', Activity: did(s, 9, 3) }, { ID: 'c', Activity: did(s, 9, 50) }],
		Status: { Nodes: [node('a', 0.1), node('b', 0.95), node('c', 0.1)], Sessions: [mount(1, '/mnt/idle', did(s, 900, 0.01)), mount(2, '/mnt/busy', did(s, 90, 5))] },
	})
	observeActivity(at(0), 0)
	observeActivity(at(5), 5000)
	const got = slowness(at(5).Status).join(' ')
	if (!/^Node c takes 50 ms .* The processors of b are busy. Most of the work comes from \/mnt\/busy on host.$/.test(got)) throw new Error(got)
})()`

// A new user finds out with the console alone which node is down, gets a deleted file back,
// finds a large folder and gives it a quota.
func TestConsole_ShowsWhatIsWrongAndBringsFilesBack(t *testing.T) {
	harness.Parallel(t)
	do := browse(t)
	c := harness.StartCluster(t, 3)
	m := c.Mount()
	const nasty = `<img src=x onerror=alert(1)> & 100%.txt`
	m.Sh(time.Minute, `mkdir docs; echo "how it was" > "docs/`+nasty+`"; sync "docs/`+nasty+`"`)
	if r := c.Dfs(c.Addrs(), "snapshot", "create", "monday"); r.Failure() != nil {
		t.Fatal(r.Failure())
	}
	m.Sh(time.Minute, `rm "docs/`+nasty+`"`)

	do("open the console", chromedp.Navigate(c.Nodes[0].URL("/")), chromedp.WaitVisible(with("div", "Everything works")))
	do("miss a backup", chromedp.WaitVisible(with("p", "None known")))
	place := filepath.Join(t.TempDir(), nasty)
	rig.Operate(t, c, 0, "backup", place)
	do("see the last good backup",
		chromedp.WaitVisible(with("div[h2='Last good backup']/p", ", to "+must.Get(os.Hostname())+":"+place)))
	do("see what has happened", click(with("nav/a", "Events")), chromedp.WaitVisible(with("td", "made the snapshot monday")),
		chromedp.WaitVisible(with("td", "leads, in term")), click(with("nav/a", "Overview")))
	do("see what makes it slow", chromedp.Evaluate[chromedp.Void](slowness, chromedp.EvalAwaitPromise))
	do("find the deleted file", click(with("nav/a", "Files")), click(with("th/a", "docs")),
		click(with("button", "Deleted files")), click(with("th/button", nasty)),
		chromedp.WaitVisible(with("pre", "how it was")), chromedp.WaitVisible(with("dt", "Deleted"))) // so it is in the trash
	do("bring it back", click(with("dialog//button", "Bring back")),
		chromedp.WaitNotPresent(with("section", "Deleted from this folder")), chromedp.WaitVisible(with("th/button", nasty)))
	if got := m.Sh(time.Minute, `cat "docs/`+nasty+`"`); got != "how it was\n" {
		t.Errorf("the file has %q", got)
	}

	do("bring back another copy from the snapshot itself", click(with("nav/a", "Snapshots")),
		click(with("th/a", "monday")),
		click(with("th/a", "docs")), click(with("td/button", "Bring back")),
		chromedp.WaitVisible(with("label", "Upload")),
		chromedp.WaitVisible(with("th/button", nasty+" (monday)")))
	do("see why a change fails", click(with("th/button", nasty+" (monday)")), click(with("button", "Rename")),
		chromedp.SetValue("//input[@id='name']", nasty), click(with("form/button", "Rename")),
		chromedp.WaitVisible(with("div", "There is a file with the name")))

	do("find the folder with the data", click(with("nav/a", "Space")),
		click(with("div[@class='treemap']/a", "docs")), chromedp.WaitVisible(with("th/a", nasty)),
		click(with("a", "Show the files")), chromedp.WaitVisible(with("label", "Upload")))
	do("give it a quota", click(with("button", "Quota")), chromedp.SendKeys("//input[@name='Bytes']", "10g\n"),
		chromedp.WaitVisible(with("div[@class='quota']", "of 10 GB")), chromedp.WaitNotPresent("//dialog"))

	c.Nodes[2].Kill() // the others notice it while the test goes on
	upload := filepath.Join(t.TempDir(), "new.txt")
	if err := os.WriteFile(upload, []byte("uploaded"), 0o600); err != nil {
		t.Fatal(err)
	}
	do("upload a file", chromedp.SetUploadFiles("//input[@type='file']", []string{upload}),
		chromedp.WaitVisible(with("th/button", "new.txt")))
	if got := m.Sh(time.Minute, `cat docs/new.txt`); got != "uploaded" {
		t.Errorf("the file has %q", got)
	}

	do("see which node is down", click(with("nav/a", "Overview")),
		chromedp.WaitVisible(with("div", "NODE "+c.Nodes[2].Name+" is dead")),
		chromedp.WaitVisible(with("p", "start dfsnode on its machine")))
}

func TestConsole_ShowsAndSetsClassesOfDisks(t *testing.T) {
	harness.Parallel(t)
	do := browse(t)
	c := harness.StartCluster(t, 1, "--disk-class", "nvme")
	enter := func(name, text string) action { return chromedp.SendKeys("//input[@name='"+name+"']", text) }
	do("see the class of the disk", chromedp.Navigate(c.Nodes[0].URL("/#/nodes")),
		chromedp.WaitVisible(with("th/small", "Class nvme")))
	do("add a policy", click(with("nav/a", "Policies")), click(with("button", "Add a policy")),
		enter("Directory", "/"), enter("Class", "nvme"), enter("OldAfter", "1.5"), enter("OldClass", "tape\n"),
		chromedp.WaitVisible(with("td", "nvme, tape after 1.5 days")), chromedp.WaitNotPresent("//dialog"))
	do("change another setting", click(with("td/button", "Change")), enter("Code", "off\n"),
		chromedp.WaitVisible(with("td[@data-label='Code']", "off")))
	var list []fs.Quota
	must.Succeed(t, json.Unmarshal([]byte(c.Dfs(c.Addrs(), "policy", "ls", "--json").Out), &list))
	want := fs.Policy{Code: fs.PolicyOff, Class: "nvme", OldAfter: 36 * time.Hour, OldClass: "tape"}
	if len(list) != 1 || list[0].Policy != want {
		t.Errorf("the policies are %+v, want %+v", list, want)
	}
	_, metrics := rig.HTTPGet(t, c.Nodes[0].MetricsURL("/metrics"))
	must.Succeed(t, rig.Want(metrics, `dfs_class_free_bytes{class="nvme"}`))
}

// An account for a directory sees its files, but neither the cluster nor buttons that it must not use.
func TestConsole_ShowsAnAccountOnlyWhatItMayUse(t *testing.T) {
	harness.Parallel(t)
	do := browse(t)
	c := harness.StartCluster(t, 1, "--require-account")
	m := c.Mount()
	m.SwitchTrashOff(".") // so that only the snapshot has the deleted file
	m.Sh(time.Minute, `mkdir docs; echo text >docs/report; echo text >docs/draft; sync docs/report docs/draft`)
	if r := c.Dfs(c.Addrs(), "snapshot", "create", "first"); r.Failure() != nil {
		t.Fatal(r.Failure())
	}
	m.Sh(time.Minute, `rm docs/draft`)
	secret := rig.AddAccount(t, c, "add", "alice", "--user", "root", "--directory", "/docs", "--read-only")
	do("log in", chromedp.Navigate(c.Nodes[0].URL("/")), chromedp.SendKeys("//input[@name='token']", secret+"\n"),
		chromedp.WaitVisible(with("span", "alice (only /docs, read-only)")), chromedp.WaitVisible(with("th/button", "report")),
		chromedp.WaitNotPresent(with("nav/a", "Overview")), chromedp.WaitNotPresent(with("label", "Upload")),
		chromedp.WaitNotPresent(with("button", "Quota")), chromedp.WaitNotPresent(with("button", "Deleted files")))
	rig.AddAccount(t, c, "rm", "alice")
	do("be logged out", chromedp.WaitVisible(with("h1", "Log in")))

	secret = rig.AddAccount(t, c, "add", "bob", "--user", "root", "--directory", "/docs")
	do("see deleted files with an account that may write", chromedp.SendKeys("//input[@name='token']", secret+"\n"),
		click(with("button", "Deleted files")), click(with("th/button", "draft")),
		chromedp.WaitVisible(with("dd", "first")), chromedp.WaitVisible(with("dialog//button", "Bring back")))
}

// A picture that is opened in a tab of its own is a document, and an SVG then runs its scripts.
func TestConsole_PreviewHasNotItsOrigin(t *testing.T) {
	harness.Parallel(t)
	do := browse(t)
	c := harness.StartCluster(t, 1)
	c.Mount().Sh(time.Minute, `echo '<svg xmlns="http://www.w3.org/2000/svg" width="99" height="99"/>' >picture.svg; sync picture.svg`)
	const check = `(async () => {
		const picture = document.querySelector('dialog img')
		await picture.decode()
		if (picture.naturalWidth !== 99 || new URL(picture.src).origin !== 'null') throw new Error(picture.src)
	})()`
	do("look at the picture", chromedp.Navigate(c.Nodes[0].URL("/#/files/")), click(with("th/button", "picture.svg")),
		chromedp.WaitVisible("//dialog//img"), chromedp.Evaluate[chromedp.Void](check, chromedp.EvalAwaitPromise))
}

func TestConsole_ShowsWhoCausesLoadAndWhoHasDeletedAFile(t *testing.T) {
	harness.Parallel(t)
	do := browse(t)
	c := harness.StartCluster(t, 1)
	m, stop := c.Mount(), filepath.Join(t.TempDir(), "stop")
	const program = "<b>hog & co"
	busy := rig.InBackground(func() error {
		script := `printf '` + program + `' >/proc/self/comm; until [ -e "$0" ]; do echo x >>log; sleep .1; done`
		return harness.Command{Argv: harness.InDir(m.Dir, "sh", "-ec", script, stop), Timeout: 3 * time.Minute}.Exec().Failure()
	})
	rig.Operate(t, c, 0, "limit", "set", m.Dir, "--calls", "1000")
	do("see the program", chromedp.Navigate(c.Nodes[0].URL("/")),
		chromedp.WaitVisible(with("section[@aria-label='Programs and accounts']//th", program+"has a rate limit")))
	secret := rig.AddAccount(t, c, "add", "alice", "--user", "root")
	if text := harness.Run(t, "curl", "-fsS", "-u", "alice:"+secret, c.Nodes[0].URL("/console/overview.json")); strings.Contains(text, "hog") {
		t.Errorf("an account sees the programs of others: %s", text)
	}
	must.Succeed(t, os.WriteFile(stop, nil, 0o600), <-busy)
	user := m.Sh(time.Minute, "rm log; id -un")
	do("see who has deleted it", click(with("nav/a", "Files")), click(with("button", "Deleted files")),
		chromedp.WaitVisible(with("td/small", "by "+strings.TrimSpace(user)+" on ")))
}

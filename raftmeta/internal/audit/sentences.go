package audit

import (
	"cmp"
	"regexp"
	"strings"
)

// deeds says each event in words. NAME stands for Line.Name.
var deeds = map[string]string{
	"account-add":         "added the account NAME",
	"account-remove":      "removed the account NAME",
	"account-reset":       "gave the account NAME a new secret",
	"alerts-set":          "changed the receivers of alerts",
	"backup-unwatch":      "stopped watching the backups at NAME",
	"certificate-restore": "made the certificates named NAME valid again",
	"gateway-add":         "let the machine NAME read the secrets of accounts",
	"gateway-remove":      "stopped the machine NAME from reading the secrets of accounts",
	"certificate-revoke":  "revoked the certificates named NAME",
	"disk-drain":          "began to drain the disk NAME",
	"disk-new":            "opened the new disk NAME",
	"disk-open":           "opened the disk NAME again",
	"disk-undrain":        "ended the drain of the disk NAME",
	"limit-remove":        "removed the rate limit of NAME",
	"limit-set":           "limited the rate of NAME",
	"mirror-set":          "changed the mirror of NAME",
	"mount-end":           "ended the mount with NAME",
	"node-remove":         "removed node NAME",
	"policy-remove":       "removed the policy of NAME",
	"policy-set":          "set the policy of NAME",
	"quota-remove":        "removed the quota of NAME",
	"quota-set":           "set the quota of NAME",
	"recover":             "recovered the cluster",
	"repair-set":          "changed the limits of repairs",
	"scrub":               "began a check of all data",
	"snapshot-create":     "made the snapshot NAME",
	"snapshot-hold":       "put a hold on the snapshot NAME",
	"snapshot-release":    "released the snapshot NAME",
	"snapshot-remove":     "removed the snapshot NAME",
	"snapshot-schedule":   "changed the schedule of snapshots",
	"token-add":           "made the join token NAME",
	"token-revoke":        "revoked the join token NAME",
}

// unsetField matches a field of Line.Detail that says nothing.
var unsetField = regexp.MustCompile(`(^|, )[a-z -]+ (""|false|unchanged|\[\]|0s)|^replicas 0\b`)

// sentence says who has done what.
func (l *Line) sentence() string {
	deed, name := cmp.Or(deeds[l.Event], "did "+l.Event+" NAME"), l.Name
	detail := strings.TrimPrefix(unsetField.ReplaceAllString(l.Detail, ""), ", ")
	switch {
	case l.Event == "node-drain" && detail == "":
		deed = "ended the drain of node NAME"
	case l.Event == "node-drain":
		deed, detail = "began to drain node NAME", ""
	case strings.HasPrefix(l.Event, "policy-"):
		name = cmp.Or(name, "/")
	}
	text := cmp.Or(l.Operator, l.Certificate, "an operator") + " " + strings.TrimSpace(strings.Replace(deed, "NAME", name, 1))
	if detail != "" {
		text += " (" + detail + ")"
	}
	return text
}

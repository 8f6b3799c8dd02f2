package console

import (
	"context"
	"encoding/json"
	"log/slog"
	"mime"
	"net/http"
	"time"

	"dfs/cmd/internal/manage"
	"dfs/fs"
)

// operatorRoutes returns the routes that only operators may use.
func (c *Console) operatorRoutes() map[string]http.Handler {
	log := c.cfg.Logger
	return map[string]http.Handler{
		"GET /console/quotas.json":        data(c.quotas),
		"POST /console/quota/set":         change(log, c.setQuota),
		"POST /console/quota/remove":      change(log, c.removeQuota),
		"POST /console/policy/set":        change(log, c.setPolicy),
		"POST /console/policy/remove":     change(log, c.removePolicy),
		"GET /console/events.json":        data(c.events),
		"GET /console/accounts.json":      data(c.accounts),
		"POST /console/account/add":       change(log, c.addAccount),
		"POST /console/account/reset":     change(log, c.resetAccount),
		"POST /console/account/remove":    change(log, c.removeAccount),
		"POST /console/snapshot/create":   change(log, c.createSnapshot),
		"POST /console/snapshot/hold":     change(log, c.holdSnapshot),
		"POST /console/snapshot/release":  change(log, c.releaseSnapshot),
		"POST /console/snapshot/remove":   change(log, c.removeSnapshot),
		"POST /console/snapshot/schedule": change(log, c.scheduleSnapshots),
		"POST /console/node/drain":        change(log, c.drainNode),
		"POST /console/node/maintenance":  change(log, c.announceMaintenance),
		"POST /console/machine/add":       change(log, addMachine),
		"POST /console/finding/accept":    change(log, c.accept),
		"POST /console/disk/change":       change(log, c.changeDisk),
	}
}

type operatorKey struct{}

// WithOperator marks the context of a request whose sender may manage the cluster. name is for the log.
func WithOperator(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, operatorKey{}, name)
}

// IsOperator reports whether WithOperator has marked a context.
func IsOperator(ctx context.Context) bool { return ctx.Value(operatorKey{}) != nil }

// operatorCallMax bounds a request of an operator, which may consist of several calls.
const operatorCallMax = 30 * time.Second

// forOperators returns a handler that refuses everybody but operators.
func (c *Console) forOperators(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !IsOperator(r.Context()) {
			err := manage.Refuse(fs.ErrPermission, "this is for operators: with TLS it needs a certificate with the "+
				"role admin; without TLS, root or the user who runs the node, and neither an account nor a proxy")
			c.cfg.Logger.Warn("the web console has refused a request", "request", r.Pattern, "peer", r.RemoteAddr, "err", err)
			refuse(w, err)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), operatorCallMax)
		defer cancel()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// outcome is the reply to a change.
type outcome struct {
	// Confirm says what the change would put at risk. Nothing was changed; the operator may repeat the
	// request with Confirmed.
	Confirm  string   `json:",omitempty"`
	Warnings []string `json:",omitempty"` // about a change that was made
	Name     string   `json:",omitempty"` // of a new snapshot
	Secret   string   `json:",omitempty"` // of an account; it must not be logged
	Command  string   `json:",omitempty"` // for the operator to run
	Advice   string   `json:",omitempty"` // where and how
}

// requestMax bounds the body of a request, in bytes. It has room for an escaped path.
const requestMax = 4 * fs.PathMax

// change returns a handler that decodes a request, applies it, and logs who has changed what.
func change[Request any](log *slog.Logger, apply func(context.Context, *Request) (outcome, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// A form of another site cannot send this type. That also protects browsers that name no origin.
		if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
			refuse(w, manage.Refuse(fs.ErrInvalid, "the request must have the Content-Type application/json"))
			return
		}
		var request Request
		body := json.NewDecoder(http.MaxBytesReader(w, r.Body, requestMax))
		body.DisallowUnknownFields()
		if err := body.Decode(&request); err != nil {
			refuse(w, manage.Refuse(fs.ErrInvalid, "%v", err))
			return
		}
		asked, _ := json.Marshal(&request) // it has just been decoded
		operator, _ := r.Context().Value(operatorKey{}).(string)
		about := log.With("operator", operator, "peer", r.RemoteAddr, "change", r.URL.Path, "request", string(asked))
		done, err := apply(r.Context(), &request)
		switch {
		case err != nil:
			about.Info("a change in the web console has failed", "err", err)
		case done.Confirm == "":
			about.Info("an operator has made a change in the web console")
		}
		reply(w, done, err)
	})
}

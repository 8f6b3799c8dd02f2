package console

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func post(ctx context.Context, h http.Handler, method, address, kind, body string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, method, address, strings.NewReader(body))
	r.Header.Set("Content-Type", kind)
	h.ServeHTTP(w, r)
	return w
}

// The console has no client here, so a request that got through would panic.
func TestOperatorRoutes_RefuseOthersAndForms(t *testing.T) {
	mux, operator := serve(Config{}), WithOperator(t.Context(), "ops")
	for pattern := range New(Config{}).operatorRoutes() {
		method, address, _ := strings.Cut(pattern, " ")
		if w := post(t.Context(), mux, method, address, "application/json", "{}"); w.Code != http.StatusForbidden {
			t.Errorf("%s by a user: %d", pattern, w.Code)
		}
		if method == http.MethodGet {
			continue
		}
		if w := post(operator, mux, http.MethodGet, address, "application/json", "{}"); w.Code != http.StatusMethodNotAllowed {
			t.Errorf("GET %s: %d", address, w.Code)
		}
		for kind, body := range map[string]string{"text/plain": "{}", "": "{}", "application/json": `{"Typo": 1}`,
			"application/json; long": strings.Repeat(" ", requestMax) + "{}"} {
			if w := post(operator, mux, method, address, kind, body); w.Code != http.StatusBadRequest {
				t.Errorf("%s with %q: %d", pattern, kind, w.Code)
			}
		}
	}
}

func TestChange_IsLoggedWithItsOperatorAndWithoutSecrets(t *testing.T) {
	log := &strings.Builder{}
	h := change(slog.New(slog.NewTextHandler(log, nil)), func(context.Context, *named) (outcome, error) {
		return outcome{Secret: "sesame"}, nil
	})
	w := post(WithOperator(t.Context(), "ops"), h, http.MethodPost, "/console/account/reset", "application/json", `{"Name": "web"}`)
	if !strings.Contains(w.Body.String(), "sesame") || strings.Contains(log.String(), "sesame") {
		t.Errorf("the reply is %s, the log %s", w.Body, log)
	}
	for _, want := range []string{"operator=ops", "change=/console/account/reset", "web"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %s: %s", want, log)
		}
	}
}

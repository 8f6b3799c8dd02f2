package fs

// RateLimit slows a mount or an account down. It lasts until an operator removes it.
type RateLimit struct {
	RateLimitOf
	Bytes uint64 // of file data that is read or written, each second; 0: no limit
	Calls uint64 // each second; 0: no limit
}

// RateLimitOf names an account, or else the mounts with these fields of Mount.
type RateLimitOf struct{ Account, Host, Path string }

// IsValid reports whether a limit keeps the rules of its fields.
func (l *RateLimit) IsValid() bool {
	isAccount := ValidName(l.Account) && l.Host == "" && l.Path == ""
	isMount := l.Account == "" && l.Path != "" && len(l.Host)+len(l.Path) <= PathMax
	return (isAccount || isMount) && (l.Bytes == 0 || l.Bytes >= RateBytesMin)
}

// Binds reports whether the session of a mount or a gateway must enforce the limit.
func (l *RateLimit) Binds(m *Mount) bool {
	if l.Account != "" {
		return m.IsGateway()
	}
	return l.Host == m.Host && l.Path == m.Path
}

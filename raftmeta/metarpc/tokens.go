package metarpc

import (
	"context"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// Join tokens: client, server and conversions.

var _ fs.JoinTokens = (*Client)(nil)

// PutToken implements fs.JoinTokens at the leader, like the methods below.
func (c *Client) PutToken(ctx context.Context, t fs.JoinToken, secret fs.TokenHash) error {
	req := &metapb.PutTokenRequest{Token: toJoinToken(t), Secret: secret[:]}
	return atLeader(ctx, c, "put join token", req, checkPutToken, metapb.ClusterClient.PutToken, nil)
}

// Tokens implements fs.JoinTokens.
func (c *Client) Tokens(ctx context.Context) (list []fs.JoinToken, err error) {
	err = atLeader(ctx, c, "list join tokens", &metapb.Empty{}, noCheck, metapb.ClusterClient.Tokens,
		func(rep *metapb.TokensReply) { list = each(rep.GetTokens(), fromJoinToken) })
	return list, err
}

// RevokeToken implements fs.JoinTokens.
func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return removed(atLeader(ctx, c, "revoke join token", &metapb.RevokeTokenRequest{Id: id}, checkRevokeToken,
		metapb.ClusterClient.RevokeToken, nil))
}

// RedeemToken implements fs.JoinTokens.
func (c *Client) RedeemToken(ctx context.Context, r fs.Redemption) error {
	req := &metapb.RedeemTokenRequest{Id: r.ID, Secret: r.Secret[:], Role: r.Role, Key: r.Key[:]}
	return atLeader(ctx, c, "redeem join token", req, checkRedeemToken, metapb.ClusterClient.RedeemToken, nil)
}

// PutToken implements metapb.ClusterServer, like the methods below.
func (s *clusterServer) PutToken(ctx context.Context, r *metapb.PutTokenRequest) (*metapb.Empty, error) {
	return s.change(ctx, checkPutToken(r), s.to.Tokens != nil, "join tokens", func() error {
		return s.to.Tokens.PutToken(ctx, fromJoinToken(r.GetToken()), fs.TokenHash(r.GetSecret()))
	})
}

func (s *clusterServer) Tokens(ctx context.Context, r *metapb.Empty) (*metapb.TokensReply, error) {
	return query(ctx, s, nil, s.to.Tokens != nil, "join tokens", func() ([]fs.JoinToken, error) {
		return s.to.Tokens.Tokens(ctx)
	}, func(list []fs.JoinToken) *metapb.TokensReply {
		return &metapb.TokensReply{Tokens: each(list, toJoinToken)}
	})
}

func (s *clusterServer) RevokeToken(ctx context.Context, r *metapb.RevokeTokenRequest) (*metapb.Empty, error) {
	return s.change(ctx, checkRevokeToken(r), s.to.Tokens != nil, "join tokens", func() error {
		return s.to.Tokens.RevokeToken(ctx, r.GetId())
	})
}

func (s *clusterServer) RedeemToken(ctx context.Context, r *metapb.RedeemTokenRequest) (*metapb.Empty, error) {
	return s.change(ctx, checkRedeemToken(r), s.to.Tokens != nil, "join tokens", func() error {
		return s.to.Tokens.RedeemToken(ctx, fs.Redemption{ID: r.GetId(), Secret: fs.TokenHash(r.GetSecret()),
			Role: r.GetRole(), Key: fs.TokenHash(r.GetKey())})
	})
}

func toJoinToken(t fs.JoinToken) *metapb.JoinToken {
	return &metapb.JoinToken{Id: t.ID, Role: t.Role, Expires: int64(t.Expires), Uses: count(t.Uses)}
}

func fromJoinToken(t *metapb.JoinToken) fs.JoinToken {
	return fs.JoinToken{ID: t.GetId(), Role: t.GetRole(), Expires: fs.Time(t.GetExpires()), Uses: int(t.GetUses())}
}

func checkPutToken(r *metapb.PutTokenRequest) error {
	t := r.GetToken()
	if t.GetUses() < 1 || t.GetUses() > fs.TokenUsesMax {
		return invalid("join token: %d uses, want 1 … %d", t.GetUses(), fs.TokenUsesMax)
	}
	if err := checkTokenID(t.GetId()); err != nil {
		return err
	}
	return checkRedemption(t.GetRole(), r.GetSecret())
}

func checkRevokeToken(r *metapb.RevokeTokenRequest) error { return checkTokenID(r.GetId()) }

func checkRedeemToken(r *metapb.RedeemTokenRequest) error {
	if err := checkTokenID(r.GetId()); err != nil {
		return err
	}
	return checkRedemption(r.GetRole(), r.GetSecret(), r.GetKey())
}

func checkTokenID(id string) error {
	if len(id) != fs.TokenIDBytes {
		return invalid("join token: the id has %d bytes instead of %d", len(id), fs.TokenIDBytes)
	}
	return checkPrintable("join token", id)
}

func checkRedemption(role string, hashes ...[]byte) error {
	if role == "" || len(role) > fs.TokenWordMax {
		return invalid("join token: the role has %d bytes", len(role))
	}
	for _, h := range hashes {
		if len(h) != fs.TokenHashSize {
			return invalid("join token: a hash has %d bytes", len(h))
		}
	}
	return checkPrintable("role", role)
}

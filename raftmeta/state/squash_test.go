package state_test

import (
	"errors"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

var (
	noRoot    = fs.Squash{UID: fs.Nobody, GID: fs.Nobody}
	onlyAlice = fs.Squash{All: true, UID: alice, GID: staff}
)

const alice, bob, staff, guests = 1000, 1001, 50, 60

// The inodes of shared.
const (
	private    fs.Ino = 2 + iota // root's directory, 0700
	inPrivate                    // root's file in it, 0666
	openInside                   // root's directory in it, 0777
	secret                       // root's, 0600
	public                       // root's, 0644
	program                      // root's, 06777
	tmp                          // root's, 01777
	rootsTmp                     // root's file in it, 0666
	home                         // alice's directory, 0755
	alices                       // her file in it, 0400
	rootsDir                     // root's directory in it, 0755
	bobs                         // bob's file in /tmp, 0600
	ofStaff                      // root's file of the group staff, 0660
	ofWheel                      // alice's file of group 0, 02644
	listed                       // root's file with an ACL for bob
	project                      // root's directory of group 0, 02777
	dropBox                      // root's directory, 0733
)

// shared returns a cluster with files of several users.
func shared(t *testing.T) *cluster {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelSquash})
	for _, f := range []struct {
		parent, ino    fs.Ino
		name           string
		mode, uid, gid uint32
	}{
		{1, private, "private/", 0o700, 0, 0}, {private, inPrivate, "f", 0o666, 0, 0}, {private, openInside, "open/", 0o777, 0, 0},
		{1, secret, "secret", 0o600, 0, 0}, {1, public, "public", 0o644, 0, 0}, {1, program, "program", 0o6777, 0, 0},
		{1, tmp, "tmp/", 0o1777, 0, 0}, {tmp, rootsTmp, "roots", 0o666, 0, 0}, {tmp, bobs, "bobs", 0o600, bob, guests},
		{1, home, "alice/", 0o755, alice, staff}, {home, alices, "f", 0o400, alice, staff}, {home, rootsDir, "d/", 0o755, 0, 0},
		{1, ofStaff, "staff", 0o660, 0, staff}, {1, ofWheel, "wheel", 0o2644, alice, 0}, {1, listed, "listed", 0o600, 0, 0},
		{1, project, "project/", 0o2777, 0, 0}, {1, dropBox, "drop/", 0o733, 0, 0},
	} {
		o := &fs.Create{Parent: f.parent, Name: f.name, Ino: f.ino, Type: fs.TypeRegular, Mode: f.mode, UID: f.uid, GID: f.gid}
		if last := len(f.name) - 1; f.name[last] == '/' {
			o.Name, o.Type = f.name[:last], fs.TypeDir
		}
		c.ok(o, &fs.Setattr{Ino: f.ino, Set: fs.SetMode, Mode: f.mode})
	}
	c.setACL(listed, fs.XattrACLAccess, "u::rw- u:1001:rw- g::rw- m::rw- o::---")
	c.ok(put(secret, 0, 5), put(public, 0, 5))
	for _, ino := range []fs.Ino{secret, public} {
		c.ok(&fs.Setxattr{Ino: ino, Name: "user.a"}, &fs.Setxattr{Ino: ino, Name: "trusted.a"})
	}
	return c
}

func openSquashed(s fs.Squash, certified, asked string) *command.OpenSession {
	return &command.OpenSession{Mount: fs.Mount{Subtree: asked},
		Owner: fs.Owner{Name: "m", Role: "mount", Scope: fs.Scope{Subtree: certified, Squash: s}}}
}

// squashed opens a session, and returns it with an inode number that it may use.
func (c *cluster) squashed(s fs.Squash) (fs.Session, fs.Ino) {
	c.t.Helper()
	session := c.do(openSquashed(s, "", "")).Session
	return session, c.do(&command.AllocInos{Session: session.ID, Epoch: session.Epoch, N: 10}).Inos.From
}

func (c *cluster) seenBy(s fs.Session) state.ScopedView {
	c.t.Helper()
	record, ok, err := c.view().Session(s.ID)
	if err != nil || !ok || record.Squash != s.Squash || !record.NeedsFileRef {
		c.t.Fatalf("session %+v is stored as %+v, %v", s, record, err)
	}
	return c.view().As(&record)
}

func TestSquash_RefusesWhatNoneOfItsUsersCouldDo(t *testing.T) {
	const ok, access, perm = fs.CodeOK, fs.CodeAccess, fs.CodePermission
	create := func(dir fs.Ino, typ fs.FileType, mode, uid, gid uint32) fs.Op {
		return &fs.Create{Parent: dir, Name: "new", Type: typ, Mode: mode, UID: uid, GID: gid, Rdev: 7}
	}
	chmod := func(ino fs.Ino, mode uint32) fs.Op { return &fs.Setattr{Ino: ino, Set: fs.SetMode, Mode: mode} }
	chgrp := func(ino fs.Ino, gid uint32) fs.Op { return &fs.Setattr{Ino: ino, Set: fs.SetGID, GID: gid} }
	xattr := func(ino fs.Ino, name string) fs.Op { return &fs.Setxattr{Ino: ino, Name: name} }
	setACL := func(ino fs.Ino) fs.Op {
		return &fs.Setxattr{Ino: ino, Name: fs.XattrACLAccess, Value: acl(t, "u::rwx g::rwx o::rwx")}
	}
	for name, c := range map[string]struct {
		op                fs.Op
		noRoot, onlyAlice fs.Code
	}{
		"create at home":         {create(home, fs.TypeRegular, 0o6755, alice, staff), ok, ok},
		"create as bob":          {create(tmp, fs.TypeRegular, 0o644, bob, staff), ok, perm},
		"create for guests":      {create(tmp, fs.TypeRegular, 0o644, alice, guests), ok, perm},
		"create as root":         {create(tmp, fs.TypeRegular, 0o644, 0, staff), perm, perm},
		"create for group 0":     {create(tmp, fs.TypeRegular, 0o644, alice, 0), perm, perm},
		"create in root's":       {create(1, fs.TypeRegular, 0o644, alice, staff), access, access},
		"create behind root's":   {create(openInside, fs.TypeRegular, 0o644, alice, staff), access, access},
		"create in a drop box":   {create(dropBox, fs.TypeRegular, 0o644, alice, staff), ok, ok},
		"create what exists":     {&fs.Create{Parent: 1, Name: "tmp", Type: fs.TypeDir, UID: alice, GID: staff}, fs.CodeExist, fs.CodeExist},
		"tmpfile in root's":      {&fs.Create{Near: 1, Type: fs.TypeRegular, UID: alice, GID: staff}, access, access},
		"inherit group 0":        {create(project, fs.TypeDir, 0o2755, alice, staff), ok, ok},
		"inherit set-gid 0":      {create(project, fs.TypeRegular, 0o2755, alice, staff), perm, perm},
		"character device":       {create(home, fs.TypeChar, 0o666, alice, staff), perm, perm},
		"block device":           {create(home, fs.TypeBlock, 0o666, alice, staff), perm, perm},
		"write own read-only":    {put(alices, 0, 1), ok, ok},
		"write bob's":            {put(bobs, 0, 1), ok, access},
		"write by group":         {put(ofStaff, 0, 1), ok, ok},
		"write by ACL":           {put(listed, 0, 1), ok, access},
		"write root's":           {put(public, 0, 1), access, access},
		"write behind root's":    {put(inPrivate, 0, 1), access, access},
		"truncate root's":        {size(public, 0), access, access},
		"touch root's":           {&fs.Setattr{Ino: public, Set: fs.SetMtime}, access, access},
		"punch root's":           {&fs.Allocate{Ino: public, Len: 1, Mode: fs.AllocatePunch}, access, access},
		"clone public":           {&fs.Clone{Src: public, Dst: alices, Len: 5}, ok, ok},
		"clone secret":           {&fs.Clone{Src: secret, Dst: alices, Len: 5}, access, access},
		"clone into root's":      {&fs.Clone{Src: alices, Dst: public, Len: 5}, access, access},
		"remap":                  {&fs.Remap{Ino: alices}, access, access},
		"chmod own":              {chmod(alices, 0o6755), ok, ok},
		"chmod bob's":            {chmod(bobs, 0o666), ok, perm},
		"chmod root's":           {chmod(rootsTmp, 0o777), perm, perm},
		"set-gid 0":              {chmod(ofWheel, 0o2755), perm, perm},
		"set-gid 0 by ACL":       {setACL(ofWheel), perm, perm},
		"chown to root":          {&fs.Setattr{Ino: alices, Set: fs.SetUID}, perm, perm},
		"chown to bob":           {&fs.Setattr{Ino: alices, Set: fs.SetUID, UID: bob}, perm, perm},
		"chown root's":           {&fs.Setattr{Ino: rootsTmp, Set: fs.SetUID, UID: alice}, perm, perm},
		"chgrp to own":           {chgrp(ofWheel, staff), ok, ok},
		"chgrp to guests":        {chgrp(alices, guests), ok, perm},
		"chgrp to 0":             {chgrp(alices, 0), perm, perm},
		"unlink own":             {&fs.Unlink{Parent: home, Name: "f"}, ok, ok},
		"unlink in root's":       {&fs.Unlink{Parent: 1, Name: "wheel"}, access, access},
		"unlink bob's in tmp":    {&fs.Unlink{Parent: tmp, Name: "bobs"}, ok, perm},
		"unlink root's in tmp":   {&fs.Unlink{Parent: tmp, Name: "roots"}, perm, perm},
		"rmdir in root's":        {&fs.Rmdir{Parent: 1, Name: "project"}, access, access},
		"rename own":             {&fs.Rename{Parent: home, Name: "f", NewParent: tmp, NewName: "g"}, ok, ok},
		"rename into root's":     {&fs.Rename{Parent: home, Name: "f", NewParent: 1, NewName: "g"}, access, access},
		"rename over root's":     {&fs.Rename{Parent: home, Name: "f", NewParent: tmp, NewName: "roots"}, perm, perm},
		"rename root's at home":  {&fs.Rename{Parent: home, Name: "d", NewParent: home, NewName: "e"}, ok, ok},
		"move root's directory":  {&fs.Rename{Parent: home, Name: "d", NewParent: tmp, NewName: "e"}, access, access},
		"link a writable file":   {&fs.Link{Ino: rootsTmp, Parent: home, Name: "l"}, ok, ok},
		"link secret":            {&fs.Link{Ino: secret, Parent: home, Name: "l"}, perm, perm},
		"link a set-id program":  {&fs.Link{Ino: program, Parent: home, Name: "l"}, perm, perm},
		"link from behind":       {&fs.Link{Ino: inPrivate, Parent: home, Name: "l"}, access, access},
		"user attribute":         {xattr(rootsTmp, "user.b"), ok, ok},
		"user attribute, root's": {xattr(public, "user.b"), access, access},
		"user attribute, sticky": {xattr(tmp, "user.b"), perm, perm},
		"remove from root's":     {&fs.Removexattr{Ino: public, Name: "user.a"}, access, access},
		"trusted attribute":      {xattr(alices, "trusted.b"), perm, perm},
		"capabilities":           {xattr(alices, fs.CapabilityXattr), perm, perm},
		"own ACL":                {setACL(alices), ok, ok},
		"root's ACL":             {setACL(rootsTmp), perm, perm},
		"flags": {&fs.Setxattr{Ino: alices, Name: fs.XattrInodeFlags, Value: fs.Immutable.Encode(), Flags: fs.XattrSetFlags},
			perm, perm},
	} {
		for squash, want := range map[fs.Squash]fs.Code{noRoot: c.noRoot, onlyAlice: c.onlyAlice} {
			cluster := shared(t)
			s, ino := cluster.squashed(squash)
			if o, is := c.op.(*fs.Create); is {
				o.Ino = ino
			}
			cluster.as(s, func() {
				if got := cluster.try(c.op).Err; got != want {
					t.Errorf("%s, with %s: %v, want %v", name, squash, fs.FromCode(got), fs.FromCode(want))
				}
			})
		}
	}
}

func TestSquash_AWriteClearsForeignSetIDBitsWithoutBeingAsked(t *testing.T) {
	c := shared(t)
	s, _ := c.squashed(noRoot)
	c.as(s, func() {
		c.ok(&fs.Setattr{Ino: alices, Set: fs.SetMode, Mode: 0o6755}, put(alices, 0, 1))
		if got := c.ok(put(program, 0, 1)).Attr.Mode; got != 0o777 {
			t.Errorf("the result has the mode %o", got)
		}
	})
	if own, roots := c.attr(alices).Mode, c.attr(program).Mode; own != 0o6755 || roots != 0o777 {
		t.Errorf("the modes are %o and %o", own, roots)
	}
}

func TestSquash_ReadsOnlyWhatOneOfItsUsersCould(t *testing.T) {
	c := shared(t)
	c.do(&command.CreateSnapshot{Name: "s", Time: 1})
	for _, squash := range []fs.Squash{noRoot, onlyAlice} {
		s, _ := c.squashed(squash)
		v := c.seenBy(s)
		for name, r := range map[string]struct {
			err     error
			allowed bool
		}{
			"attributes of secret":   {errOf(v.Getattr(secret)), true},
			"data of secret":         {errOf(v.Layout(secret, 0, 9)), false},
			"blobs of secret":        {v.CheckRead(secret), false},
			"secret in a snapshot":   {errOf(v.Layout(secret.In(1), 0, 9)), false},
			"pin of secret":          {v.CheckOpen(secret), false},
			"pin of a drop box":      {v.CheckOpen(dropBox), true},
			"attribute of secret":    {errOf(v.Getxattr(secret, "user.a")), false},
			"data of public":         {errOf(v.Layout(public, 0, 9)), true},
			"public in a snapshot":   {errOf(v.Layout(public.In(1), 0, 9)), false},
			"attribute of public":    {errOf(v.Getxattr(public, "user.a")), true},
			"bob's":                  {v.CheckRead(bobs), !squash.All},
			"by ACL":                 {v.CheckRead(listed), !squash.All},
			"a guessed number":       {errOf(v.Getattr(inPrivate)), false},
			"the same in a snapshot": {errOf(v.Getattr(inPrivate.In(1))), false},
			"lookup in private":      {errOf(v.Lookup(private, "none")), false},
			"name in private":        {errOf(v.NameRecord(private, "f")), false},
			"listing of private":     {errOf(v.Readdir(private, 0, 9)), false},
			"names in a drop box":    {errOf(v.Names(dropBox, 0, 9)), false},
			"a sorted drop box":      {errOf(v.ReaddirSorted(dropBox, "", 9)), false},
			"listing of home":        {errOf(v.Readdir(home, 0, 9)), true},
		} {
			if r.allowed && r.err != nil || !r.allowed && !errors.Is(r.err, fs.ErrAccess) {
				t.Errorf("%s, with %s: %v", name, squash, r.err)
			}
		}
		if names, err := v.Listxattr(public); err != nil || !slices.Equal(names, []string{"user.a"}) {
			t.Errorf("the attributes are %q, %v", names, err)
		}
		if _, err := v.Getxattr(public, "trusted.a"); !errors.Is(err, fs.ErrNoXattr) {
			t.Errorf("a trusted attribute: %v", err)
		}
		for ino, want := range map[fs.Ino]int{secret: 1, public: 2} { // the inode, and user.a
			records, err := v.InodeRecords(ino)
			extents, _ := v.ExtentRecords(ino, true)
			if err != nil || len(records) != want || len(extents) > 0 {
				t.Errorf("a lease on inode %d brings %q and %q, %v", ino, records, extents, err)
			}
		}
	}
}

func TestSquash_NeedsTodaysPermissionsInSnapshots(t *testing.T) {
	c := shared(t)
	c.do(&command.CreateSnapshot{Name: "s", Time: 1})
	c.ok(&fs.Setattr{Ino: public, Set: fs.SetMode, Mode: 0o600}, &fs.Unlink{Parent: tmp, Name: "roots"})
	s, _ := c.squashed(noRoot)
	if err := c.seenBy(s).CheckRead(rootsTmp.In(1)); err != nil {
		t.Errorf("a deleted file: %v", err)
	}
	c.ok(&fs.Setattr{Ino: tmp, Set: fs.SetMode, Mode: 0o700})
	for _, ino := range []fs.Ino{public, rootsTmp} {
		if err := c.seenBy(s).CheckRead(ino.In(1)); !errors.Is(err, fs.ErrAccess) {
			t.Errorf("inode %d is protected today: %v", ino, err)
		}
	}
}

func TestSquash_AFileWithoutANameIsProtectedByItsDirectory(t *testing.T) {
	c := shared(t)
	c.ok(&fs.Setattr{Ino: home, Set: fs.SetMode, Mode: 0o700})
	s, ino := c.squashed(onlyAlice)
	c.as(s, func() {
		c.ok(&fs.Create{Near: home, Ino: ino, Type: fs.TypeRegular, Mode: 0o644, UID: alice, GID: staff}, put(ino, 0, 1))
	})
	other, _ := c.squashed(fs.Squash{All: true, UID: bob, GID: staff})
	if err := c.seenBy(other).CheckRead(ino); !errors.Is(err, fs.ErrAccess) {
		t.Errorf("bob reads it: %v", err)
	}
	c.as(s, func() { c.ok(&fs.Link{Ino: ino, Parent: home, Name: "named"}) })
}

func TestSquash_CannotMountBehindAClosedDirectoryUnlessTheCertificateSaysSo(t *testing.T) {
	c := shared(t)
	for _, r := range []struct {
		certified, asked string
		want             fs.Code
	}{
		{"", "/alice/d", fs.CodeOK}, {"", "/none/d", fs.CodeNotExist}, {"", "/private/open", fs.CodeAccess},
		{"", "/private/none", fs.CodeAccess}, {"/private", "/private/open", fs.CodeAccess},
		{"/private/open", "/private/open", fs.CodeOK},
	} {
		if got := c.send(openSquashed(noRoot, r.certified, r.asked)).Err; got != r.want {
			t.Errorf("%+v: %v", r, fs.FromCode(got))
		}
	}
}

func TestSquashAndGroupQuotas_NeedTheirFeatureLevel(t *testing.T) {
	c := newCluster(t)
	c.do(&command.EnableQuotas{})
	c.do(&command.RaiseLevel{Level: state.LevelSquash - 1})
	for _, cmd := range []command.Command{openSquashed(noRoot, "", ""), &command.SetQuota{Of: fs.QuotaOf{Group: true}}} {
		err := state.CheckKnown(cmd, c.view().Level)
		if code := c.send(cmd).Err; code != fs.CodeNotSupported || !errors.Is(err, fs.ErrNotSupported) {
			t.Errorf("%T: %v and %v", cmd, err, fs.FromCode(code))
		}
	}
}

func TestSquash_GainsNothingByTheTrash(t *testing.T) {
	c := shared(t)
	c.do(&command.TendTrash{})
	c.chmod(public, 0o666)
	c.ok(&fs.Unlink{Parent: 1, Name: "secret"}, &fs.Unlink{Parent: 1, Name: "public"}, &fs.Unlink{Parent: private, Name: "f"},
		&fs.Rmdir{Parent: private, Name: "open"}, &fs.Rmdir{Parent: 1, Name: "private"})
	s, _ := c.squashed(noRoot)
	for range 2 { // as orphans, and after they have moved to the trash
		v := c.seenBy(s)
		if err := v.CheckRead(public.In(fs.Trash)); err != nil {
			t.Errorf("a file that everybody could write: %v", err)
		}
		for name, err := range map[string]error{
			"secret": v.CheckRead(secret.In(fs.Trash)), "a guessed number": v.CheckRead(inPrivate.In(fs.Trash)),
			"listing": errOf(v.Readdir(private.In(fs.Trash), 0, 9)), "lookup": errOf(v.Lookup(private.In(fs.Trash), "f")),
		} {
			if !errors.Is(err, fs.ErrAccess) {
				t.Errorf("%s: %v", name, err)
			}
		}
		c.as(s, func() {
			for _, src := range []fs.Ino{secret, inPrivate} {
				c.refused(fs.CodeAccess, &fs.Clone{Src: src.In(fs.Trash), Dst: alices, Len: 5})
			}
		})
		c.do(&command.Reap{Inos: []fs.Ino{secret, public, inPrivate, openInside, private}, Extents: 100})
	}
	c.as(s, func() {
		c.refused(fs.CodeAccess, &fs.RemoveTree{Parent: home, Name: "d", By: fs.Remover{Root: true}})
		c.refused(fs.CodePermission, &fs.Setxattr{Ino: home, Name: fs.XattrEmptyTrash})
	})
}

func TestPartial_DoesNotTakeAHiddenXattrForAMissingOne(t *testing.T) {
	c := shared(t)
	c.ok(&fs.Setxattr{Ino: dropBox, Name: "user.a"})
	s, _ := c.squashed(onlyAlice)
	p := state.NewPartial()
	must.Succeed(t, p.Learn(must.Get(c.seenBy(s).InodeRecords(dropBox)), func(fs.Ino, bool) bool { return true }))
	if _, err := p.Apply([]fs.Op{&fs.Removexattr{Ino: dropBox, Name: "user.a"}}); !errors.Is(err, state.ErrUnknown) {
		t.Errorf("removal of the hidden attribute: %v", err)
	}
	if _, err := state.NewView(p).Getxattr(dropBox, fs.XattrACLAccess); !errors.Is(err, fs.ErrNoXattr) {
		t.Errorf("the ACL, which is never hidden: %v", err)
	}
}

// A write removes the capabilities of a file, so the permission to write is enough.
func TestSquash_RemovesCapabilitiesOnlyFromFilesThatItMayWrite(t *testing.T) {
	c := shared(t)
	for _, ino := range []fs.Ino{public, rootsTmp} {
		c.ok(&fs.Setxattr{Ino: ino, Name: fs.CapabilityXattr, Value: []byte("x")})
	}
	s, _ := c.squashed(onlyAlice)
	c.as(s, func() {
		c.refused(fs.CodeAccess, &fs.Removexattr{Ino: public, Name: fs.CapabilityXattr})
		c.ok(&fs.Removexattr{Ino: rootsTmp, Name: fs.CapabilityXattr})
	})
}

func TestSquash_IsToldThatAFileIsNoDirectory(t *testing.T) {
	c := shared(t)
	s, _ := c.squashed(onlyAlice)
	c.as(s, func() { c.refused(fs.CodeNotDir, &fs.Unlink{Parent: public, Name: "f"}) })
}

func TestMalformedACL_PermitsNothing(t *testing.T) {
	u := state.User{UID: alice}
	if ok, err := u.Permits(&fs.Attr{Mode: 0o777}, []byte("bad"), state.PermRead); ok || !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("permitted %v, %v", ok, err)
	}
}

func TestSquash_ObeysUnusualPermissions(t *testing.T) {
	const ok, access, perm, fifo = fs.CodeOK, fs.CodeAccess, fs.CodePermission, 100
	chmod := func(ino fs.Ino, mode uint32) fs.Op { return &fs.Setattr{Ino: ino, Set: fs.SetMode, Mode: mode} }
	grant := func(entries string) fs.Op {
		return &fs.Setxattr{Ino: secret, Name: fs.XattrACLAccess, Value: acl(t, "u::rw- "+entries+" m::rw- o::---")}
	}
	link := func(ino, dir fs.Ino, name string) fs.Op { return &fs.Link{Ino: ino, Parent: dir, Name: name} }
	mkfifo := &fs.Create{Parent: 1, Name: "fifo", Ino: fifo, Type: fs.TypeFIFO, Mode: 0o666}
	exchange := &fs.Rename{Parent: tmp, Name: "roots", NewParent: home, NewName: "d", Flags: fs.RenameExchange}
	for name, r := range map[string]struct {
		byRoot, op        fs.Op
		noRoot, onlyAlice fs.Code
	}{
		"own read-only directory":   {chmod(home, 0o555), link(alices, home, "l"), ok, access},
		"writable, not searchable":  {chmod(project, 0o776), link(alices, project, "l"), access, access},
		"a name that is hidden":     {chmod(private, 0o744), link(alices, private, "f"), access, access},
		"ACL for root":              {grant("u:0:rw- g::---"), put(secret, 0, 1), access, access},
		"ACL for group 0":           {grant("g::--- g:0:rw-"), put(secret, 0, 1), access, access},
		"ACL for guests":            {grant("g::--- g:60:rw-"), put(secret, 0, 1), ok, access},
		"exchange root's directory": {chmod(tmp, 0o777), exchange, access, access},
		"link a read-only file":     {chmod(public, 0o644), link(public, home, "l"), perm, perm},
		"link a write-only file":    {chmod(public, 0o622), link(public, home, "l"), perm, perm},
		"link a FIFO":               {mkfifo, link(fifo, home, "l"), perm, perm},
		"user attribute of a FIFO":  {mkfifo, &fs.Setxattr{Ino: fifo, Name: "user.a"}, perm, perm},
	} {
		c := shared(t)
		c.ok(r.byRoot)
		try := func(squash fs.Squash, want fs.Code) {
			s, _ := c.squashed(squash)
			c.as(s, func() {
				if got := c.try(r.op).Err; got != want {
					t.Errorf("%s, with %s: %v, want %v", name, squash, fs.FromCode(got), fs.FromCode(want))
				}
			})
		}
		try(onlyAlice, r.onlyAlice)
		try(noRoot, r.noRoot)
	}
}

func TestSquash_MovesAReadOnlyDirectoryOutOfItsStage(t *testing.T) {
	c := shared(t)
	s, stage := c.squashed(onlyAlice)
	c.as(s, func() {
		c.ok(&fs.Create{Near: home, Ino: stage, Type: fs.TypeDir, Mode: 0o700, UID: alice, GID: staff, Pin: true},
			&fs.Create{Parent: stage, Name: "copy", Ino: stage + 1, Type: fs.TypeDir, Mode: 0o555, UID: alice, GID: staff},
			&fs.Rename{Parent: stage, Name: "copy", NewParent: home, NewName: "copy"})
	})
}

func TestSquash_SetsTheAtimeOnlyOfFilesThatItMayRead(t *testing.T) {
	c := shared(t)
	s, _ := c.squashed(noRoot)
	c.as(s, func() { c.ok(&fs.UpdateAtime{Ino: secret, Time: 900}, &fs.UpdateAtime{Ino: public, Time: 900}) })
	if hidden, read := c.attr(secret).Atime, c.attr(public).Atime; hidden != 0 || read != 900 {
		t.Errorf("the atimes are %d and %d, want 0 and 900", hidden, read)
	}
}

func TestPartial_LeavesThePermissionsOfSeveralOperationsToTheCluster(t *testing.T) {
	c := shared(t)
	p := c.partialOf(alices, public)
	if err := p.Permit(onlyAlice, []fs.Op{put(alices, 0, 1), put(public, 0, 1)}); !errors.Is(err, state.ErrUnknown) {
		t.Errorf("got %v, want ErrUnknown", err)
	}
}

func TestSquash_NeedsToSearchEachDirectoryUpToItsRoot(t *testing.T) {
	for _, dir := range []fs.Ino{fs.RootIno, tmp} {
		for mode, want := range map[uint32]error{0o711: nil, 0o766: fs.ErrAccess} {
			c := shared(t)
			c.make(fs.TypeRegular, home, 100, "copy")
			c.ok(&fs.Setattr{Ino: 100, Set: fs.SetUID, UID: alice}, &fs.Setattr{Ino: dir, Set: fs.SetMode, Mode: mode})
			c.do(&command.CreateSnapshot{Name: "s", Time: 1})
			s, _ := c.squashed(onlyAlice)
			v := c.seenBy(s)
			got := map[string]error{"read": v.CheckRead(rootsTmp), "lookup": errOf(v.Lookup(tmp, "roots"))}
			c.as(s, func() { got["write"] = fs.FromCode(c.try(put(rootsTmp, 0, 1)).Err) })
			got["mount"] = fs.FromCode(c.send(openSquashed(onlyAlice, "", "/tmp/none")).Err)
			if errors.Is(got["mount"], fs.ErrNotExist) {
				got["mount"] = nil // the path was searched
			}
			c.ok(&fs.Setattr{Ino: dir, Set: fs.SetMode, Mode: 0o755})
			got["read of the snapshot"] = v.CheckRead(rootsTmp.In(1))
			c.as(s, func() { got["clone"] = fs.FromCode(c.try(&fs.Clone{Src: rootsTmp.In(1), Dst: 100, Len: 1}).Err) })
			for name, err := range got {
				if !errors.Is(err, want) {
					t.Errorf("%s, with the mode %o of directory %d: %v, want %v", name, mode, dir, err, want)
				}
			}
		}
	}
}

func TestSquash_ReachesAFileByAnyOfItsNames(t *testing.T) {
	c := shared(t)
	c.ok(&fs.Link{Ino: inPrivate, Parent: openInside, Name: "l"}, &fs.Link{Ino: inPrivate, Parent: home, Name: "l"})
	s, _ := c.squashed(onlyAlice)
	must.Succeed(t, c.seenBy(s).CheckRead(inPrivate))
}

func TestSquash_ListsOnlyWhatItMayReadAndSearch(t *testing.T) {
	c := shared(t)
	s, _ := c.squashed(onlyAlice)
	for _, mode := range []uint32{0o744, 0o711} {
		c.ok(&fs.Setattr{Ino: private, Set: fs.SetMode, Mode: mode})
		v := c.seenBy(s)
		for n, err := range []error{errOf(v.Readdir(private, 0, 9)), errOf(v.Names(private, 0, 9))} {
			if !errors.Is(err, fs.ErrAccess) {
				t.Errorf("listing %d with the mode %o: %v", n, mode, err)
			}
		}
	}
	if must.Get(c.seenBy(s).Pinnable(secret)) {
		t.Error("it may pin a file that it may not open")
	}
	for _, name := range []string{fs.CapabilityXattr, fs.XattrACLAccess} { // they need no permission
		if _, err := c.seenBy(s).Getxattr(secret, name); !errors.Is(err, fs.ErrNoXattr) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSquash_ObeysTheACLOfASnapshot(t *testing.T) {
	c := shared(t)
	c.setACL(public, fs.XattrACLAccess, "u::rw- u:1000:--- g::r-- m::r-- o::r--")
	c.do(&command.CreateSnapshot{Name: "s", Time: 1})
	c.ok(&fs.Removexattr{Ino: public, Name: fs.XattrACLAccess})
	s, _ := c.squashed(onlyAlice)
	if err := c.seenBy(s).CheckRead(public.In(1)); !errors.Is(err, fs.ErrAccess) {
		t.Errorf("a read: %v", err)
	}
	c.as(s, func() { c.refused(fs.CodeAccess, &fs.Clone{Src: public.In(1), Dst: alices, Len: 5}) })
}

func TestSquash_HasExactlyTheRightsOfAnOwner(t *testing.T) {
	const ok, access, perm = fs.CodeOK, fs.CodeAccess, fs.CodePermission
	chmod := func(ino fs.Ino, mode uint32) fs.Op { return &fs.Setattr{Ino: ino, Set: fs.SetMode, Mode: mode} }
	own := func(ino fs.Ino, mode, gid uint32) fs.Op {
		return &fs.Setattr{Ino: ino, Set: fs.SetMode | fs.SetUID | fs.SetGID, Mode: mode, UID: alice, GID: gid}
	}
	setACL := func(ino fs.Ino, kill bool) fs.Op {
		return &fs.Setxattr{Ino: ino, Name: fs.XattrACLAccess, Value: acl(t, "u::rwx g::rwx o::---"), KillSetgid: kill}
	}
	move := func(name string) fs.Op { return &fs.Rename{Parent: home, Name: name, NewParent: tmp, NewName: "new"} }
	takeRoots := &fs.Rename{Parent: tmp, Name: "roots", NewParent: home, NewName: "g"}
	tmpfile := &fs.Create{Near: project, Type: fs.TypeRegular, Mode: 0o2755, UID: alice, GID: staff}
	whiteout := &fs.Create{Parent: home, Name: "w", Type: fs.TypeChar, UID: alice, GID: staff}
	for name, r := range map[string]struct {
		byRoot, op fs.Op
		want       fs.Code
	}{
		"inherit set-gid 0 without a name": {chmod(project, 0o2777), tmpfile, perm},
		"whiteout":                         {chmod(home, 0o755), whiteout, ok},
		"ACL that clears set-gid 0":        {chmod(ofWheel, 0o2644), setACL(ofWheel, true), ok},
		"ACL of a set-gid directory":       {own(project, 0o2777, 0), setACL(project, false), ok},
		"chmod with group 0":               {chmod(ofWheel, 0o644), chmod(ofWheel, 0o600), ok},
		"move own read-only directory":     {own(rootsDir, 0o555, staff), move("d"), access},
		"move own read-only file":          {chmod(alices, 0o400), move("f"), ok},
		"move out of own sticky directory": {own(tmp, 0o1777, staff), takeRoots, ok},
		"attribute of own sticky":          {chmod(home, 0o1777), &fs.Setxattr{Ino: home, Name: "user.a"}, ok},
		"clone own unreadable file":        {chmod(alices, 0), &fs.Clone{Src: alices, Dst: rootsTmp, Len: 1}, ok},
		"write an open file":               {chmod(home, 0), put(alices, 0, 1), ok},
	} {
		c := shared(t)
		c.ok(r.byRoot)
		s, ino := c.squashed(onlyAlice)
		if o, is := r.op.(*fs.Create); is {
			o.Ino = ino
		}
		c.as(s, func() {
			if got := c.try(r.op).Err; got != r.want {
				t.Errorf("%s: %v, want %v", name, fs.FromCode(got), fs.FromCode(r.want))
			}
		})
	}
}

func TestSquash_EachChangeOfDataClearsAForeignSetUIDBit(t *testing.T) {
	c := shared(t)
	s, _ := c.squashed(onlyAlice)
	for _, op := range []fs.Op{
		size(program, 9), &fs.Allocate{Ino: program, Len: 1}, &fs.Clone{Src: public, Dst: program, Len: 5},
	} {
		c.ok(&fs.Setattr{Ino: program, Set: fs.SetMode, Mode: 0o4777})
		c.as(s, func() { c.ok(op) })
		if mode := c.attr(program).Mode; mode != 0o777 {
			t.Errorf("after %T, the mode is %o", op, mode)
		}
	}
}

func TestSquash_DoesNotRegainAPrivateFileByItsDeletion(t *testing.T) {
	c := shared(t)
	c.do(&command.TendTrash{})
	c.chmod(public, 0o666)
	c.do(&command.CreateSnapshot{Name: "s", Time: 1})
	s, _ := c.squashed(onlyAlice)
	must.Succeed(t, c.seenBy(s).CheckRead(public.In(1)))
	for _, next := range []func(){
		func() {
			c.ok(&fs.Setattr{Ino: public, Set: fs.SetMode, Mode: 0o600}, &fs.Unlink{Parent: 1, Name: "public"})
		},
		func() { c.reapAll(public) },
		func() { c.purgeOldest(false) },
	} {
		next()
		if err := c.seenBy(s).CheckRead(public.In(1)); !errors.Is(err, fs.ErrAccess) {
			t.Errorf("its snapshot is readable: %v", err)
		}
	}
}

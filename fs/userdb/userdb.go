// Package userdb looks up the users and groups of this machine.
//
// A static program reads only /etc/passwd and /etc/group. Users and groups from LDAP and the like come
// through the C library's NSS, so the package asks getent(1) and id(1) for them.
package userdb

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"os/user"
	"strings"
	"sync"
	"time"
)

const (
	askTimeout = 5 * time.Second
	// answerAgeMax is how long an answer is reused. A server looks a user up for each request, but must
	// also notice soon that the user has joined a group.
	answerAgeMax = 5 * time.Second
	answersMax   = 4096
)

// answers has the recent output of those programs, by their command line.
var answers = struct {
	sync.Mutex
	since time.Time
	all   map[string]func() (string, error)
}{}

// ask returns the output of a program, or "" if it is not installed or does not know the name.
func ask(program string, args ...string) (string, error) {
	line := program + "\x00" + strings.Join(args, "\x00")
	answers.Lock()
	if time.Since(answers.since).Abs() > answerAgeMax || len(answers.all) >= answersMax {
		answers.since, answers.all = time.Now(), map[string]func() (string, error){}
	}
	answer := answers.all[line]
	if answer == nil {
		answer = sync.OnceValues(func() (string, error) { return run(program, args) })
		answers.all[line] = answer
	}
	answers.Unlock()
	return answer()
}

func run(program string, args []string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), askTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, program, args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() || errors.Is(err, exec.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("ask this machine's directory of users with %s: %w", program, err)
	}
	return strings.TrimSpace(string(out)), nil
}

// User is user.Lookup.
func User(name string) (*user.User, error) { return findUser(name, user.Lookup) }

// UserWithID is user.LookupId.
func UserWithID(uid uint32) (*user.User, error) { return findUser(fmt.Sprint(uid), user.LookupId) }

// Group is user.LookupGroup.
func Group(name string) (*user.Group, error) { return findGroup(name, user.LookupGroup) }

// UserName returns the name of a user, or "".
func UserName(uid uint32) string {
	if u, err := UserWithID(uid); err == nil {
		return u.Username
	}
	return ""
}

// GroupName is UserName for a group.
func GroupName(gid uint32) string {
	if g, err := findGroup(fmt.Sprint(gid), user.LookupGroupId); err == nil {
		return g.Name
	}
	return ""
}

// findUser takes a name or a number. An unknown user has the error of package user.
func findUser(key string, inFile func(string) (*user.User, error)) (*user.User, error) {
	u, unknown := inFile(key)
	if unknown == nil {
		return u, nil
	}
	line, err := ask("getent", "passwd", "--", key)
	if fields := strings.Split(line, ":"); len(fields) > 3 {
		return &user.User{Username: fields[0], Uid: fields[2], Gid: fields[3]}, nil
	}
	if err != nil {
		return nil, err
	}
	return nil, unknown
}

// findGroup is findUser for a group.
func findGroup(key string, inFile func(string) (*user.Group, error)) (*user.Group, error) {
	g, unknown := inFile(key)
	if unknown == nil {
		return g, nil
	}
	line, err := ask("getent", "group", "--", key)
	if fields := strings.Split(line, ":"); len(fields) > 2 {
		return &user.Group{Name: fields[0], Gid: fields[2]}, nil
	}
	if err != nil {
		return nil, err
	}
	return nil, unknown
}

// GroupsOf returns the ids of a user's groups. While the directory hangs, it returns those in /etc/group.
func GroupsOf(u *user.User) ([]string, error) {
	if list, err := ask("id", "-G", "--", u.Username); list != "" && err == nil {
		return strings.Fields(list), nil
	}
	return u.GroupIds()
}

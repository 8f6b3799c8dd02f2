package team

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
)

// This file has the tasks that create and remove many names.

const (
	queueRounds  = 40
	jobsPerRound = 50
)

// runQueue lets mount A add jobs, and mount B list, read and remove them.
func runQueue(d Day) error {
	for round := range queueRounds {
		jobs := files{}
		for i := range jobsPerRound {
			name := fmt.Sprintf("job-%d-%d-%d", d.Number, round, i)
			jobs[name] = content(name, d.Number, 200)
		}
		if err := errors.Join(jobs.write(d.A), jobs.compare(d.B), jobs.remove(d.B)); err != nil {
			return err
		}
	}
	return nil
}

func checkQueue(d Day) error { return files{}.compare(d.B) }

const mailsPerDay = 200

func mailOf(day int) files {
	mail := files{}
	for i := range mailsPerDay {
		name := fmt.Sprintf("%d.%d.host", day, i)
		mail[name] = content(name, day, 1000+i*i%20_000)
	}
	return mail
}

// deliverMail delivers to a Maildir in mount A. Mount B reads the new mail, and removes the oldest.
func deliverMail(d Day) error {
	for _, dir := range []string{"tmp", "new", "cur"} {
		if err := os.MkdirAll(filepath.Join(d.A, dir), 0o755); err != nil {
			return err
		}
	}
	mail := mailOf(d.Number)
	for name, data := range mail {
		tmp := filepath.Join(d.A, "tmp", name)
		err := withFile(tmp, os.O_CREATE|os.O_EXCL|os.O_WRONLY, func(f *os.File) error { return writeSynced(f, data) })
		if err = errors.Join(err, os.Rename(tmp, filepath.Join(d.A, "new", name))); err != nil {
			return err
		}
	}
	if err := mail.compare(filepath.Join(d.B, "new")); err != nil {
		return err
	}
	for name := range mail {
		if err := os.Rename(filepath.Join(d.B, "new", name), filepath.Join(d.B, "cur", name)); err != nil {
			return err
		}
	}
	if d.Number < KeptDays {
		return nil
	}
	return mailOf(d.Number - KeptDays).remove(filepath.Join(d.B, "cur"))
}

func checkMail(d Day) error {
	read := files{}
	for _, day := range d.kept() {
		maps.Copy(read, mailOf(day))
	}
	return errors.Join(files{}.compare(d.B+"/tmp"), files{}.compare(d.B+"/new"), read.compare(d.B+"/cur"))
}

func objectsOf(day int) files {
	objects := files{}
	for i := range 400 {
		name := fmt.Sprintf("%d.o", i)
		objects[name] = content(name, day, 1000+i*i%30_000)
	}
	return objects
}

// build replaces each file by a rename in mount A. Mount B reads all of them.
func build(d Day) error {
	for name, data := range objectsOf(d.Number) {
		path := filepath.Join(d.A, name)
		if err := errors.Join(os.WriteFile(path+".tmp", data, 0o644), os.Rename(path+".tmp", path)); err != nil {
			return err
		}
	}
	return checkBuild(d)
}

func checkBuild(d Day) error { return objectsOf(d.Number).compare(d.B) }

// treeOf returns the directories of a day's tree, by their names.
func treeOf(day int) map[string]files {
	tree := map[string]files{}
	for i := range 20 {
		dir := fmt.Sprint("package", i)
		tree[dir] = files{}
		for k := range 50 {
			name := fmt.Sprintf("file%d.c", k)
			tree[dir][name] = content(dir+name, day, 100+k*k*2)
		}
	}
	return tree
}

// replaceTree unpacks a tree in mount A. Mount B removes the oldest one.
func replaceTree(d Day) error {
	for name, dir := range treeOf(d.Number) {
		path := filepath.Join(d.A, fmt.Sprint(d.Number), name)
		if err := errors.Join(os.MkdirAll(path, 0o755), dir.write(path)); err != nil {
			return err
		}
	}
	return os.RemoveAll(filepath.Join(d.B, fmt.Sprint(d.Number-KeptDays)))
}

func checkTrees(d Day) error {
	var trees []string
	for _, day := range d.kept() {
		trees = append(trees, fmt.Sprint(day))
		top := filepath.Join(d.B, fmt.Sprint(day))
		var dirs []string
		for name, dir := range treeOf(day) {
			dirs = append(dirs, name)
			if err := dir.compare(filepath.Join(top, name)); err != nil {
				return err
			}
		}
		if err := compareNames(top, dirs); err != nil {
			return err
		}
	}
	return compareNames(d.B, trees)
}

func (all files) write(dir string) error {
	for name, data := range all {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o644); err != nil {
			return err
		}
	}
	return nil
}

func (all files) remove(dir string) error {
	for name := range all {
		if err := os.Remove(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

package team

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
)

// This file has the tasks that change a few files with many small, synced writes.

const lineBytes = 150

func logName(day int) string { return fmt.Sprint("log.", day) }
func logOf(day int) []byte   { return content("log", day, 500*lineBytes) }

// appendLog syncs each line of a new log, and removes the oldest log.
func appendLog(d Day) error {
	err := withFile(filepath.Join(d.A, logName(d.Number)), os.O_CREATE|os.O_APPEND|os.O_WRONLY, func(f *os.File) error {
		for line := range slices.Chunk(logOf(d.Number), lineBytes) {
			if err := writeSynced(f, line); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || d.Number < KeptDays {
		return err
	}
	return os.Remove(filepath.Join(d.A, logName(d.Number-KeptDays)))
}

func checkLogs(d Day) error {
	logs := files{}
	for _, day := range d.kept() {
		logs[logName(day)] = logOf(day)
	}
	return logs.compare(d.B)
}

const (
	imageName     = "image"
	imagePages    = 8192
	pageBytes     = 4096
	pagesPerDay   = 1500
	pagesPerFsync = 16
)

func firstImage() []byte { return content(imageName, -1, imagePages*pageBytes) }

// pagesOf returns the numbers of the pages that a day overwrites.
func pagesOf(day int) []int {
	return rand.New(rand.NewPCG(uint64(day), 0)).Perm(imagePages)[:pagesPerDay]
}

func pageOf(page, day int) []byte { return content(fmt.Sprint(imageName, page), day, pageBytes) }

// overwritePages writes to random places of one file, as a database or a virtual machine does.
func overwritePages(d Day) error {
	return withFile(filepath.Join(d.A, imageName), os.O_CREATE|os.O_RDWR, func(f *os.File) error {
		if d.Number == 0 {
			if err := writeSynced(f, firstImage()); err != nil {
				return err
			}
		}
		for pages := range slices.Chunk(pagesOf(d.Number), pagesPerFsync) {
			for _, page := range pages {
				if _, err := f.WriteAt(pageOf(page, d.Number), int64(page*pageBytes)); err != nil {
					return err
				}
			}
			if err := f.Sync(); err != nil {
				return err
			}
		}
		return nil
	})
}

func checkDatabase(d Day) error {
	image := firstImage()
	for day := range d.Number + 1 {
		for _, page := range pagesOf(day) {
			copy(image[page*pageBytes:], pageOf(page, day))
		}
	}
	return files{imageName: image}.compare(d.B)
}

package config

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func loadClasses(t *testing.T, value string) (*Node, error) {
	t.Helper()
	n, err := load(t, nil, nil, "bootstrap-expect: 1\ndir: /d/\nstore: [/a/, /b]\ndisk-class: "+value+"\n")
	if err != nil {
		t.Fatal(err)
	}
	return n, n.Validate()
}

func TestDiskClass_ReachesTheDiskThatItNames(t *testing.T) {
	for value, want := range map[string]string{ // the classes of /d, /a and /b, and whether /d gets file data
		"":                  ",, false",
		"HDD":               "hdd,hdd,hdd false",
		"[/a=ssd, hdd]":     "hdd,ssd,hdd false",
		"/a/=SSD, /b = hdd": ",ssd,hdd false",
		"/a=ssd,/a=ssd":     ",ssd, false",
		"/d=ssd":            "ssd,, true",
		"hdd,/d/blobs=ssd":  "ssd,hdd,hdd true",
	} {
		n, err := loadClasses(t, value)
		got := fmt.Sprintf("%s,%s,%s %v", n.ClassOf(n.Dir), n.ClassOf("/a"), n.ClassOf("/b"), n.StoresInDir())
		if err != nil || got != want {
			t.Errorf("%q: %s, %v; want %s", value, got, err, want)
		}
	}
}

func TestDiskClass_IsRefusedIfItIsUnclear(t *testing.T) {
	for value, want := range map[string]string{
		"hdd,ssd":        "both hdd and ssd to all disks",
		"/a=ssd,/a/=hdd": "both ssd and hdd to /a",
		"ssd=/a":         "PATH=CLASS",
		"/a:ssd":         "PATH=CLASS",
		"/dev/sda=ssd":   "a value of --store",
		"/a=":            "want ssd, hdd",
	} {
		if _, err := loadClasses(t, value); !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %q", value, err, want)
		}
	}
}

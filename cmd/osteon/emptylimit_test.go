package main

import (
	"strings"
	"testing"
)

func TestEmptyLimitIsRefused(t *testing.T) {
	for _, command := range []string{"token|create", "token|create|--http", "user|add|ann", "user|set|ann"} {
		for _, flag := range []string{"--site|", "--site=", "--site=,", "--site=a|--site=", "--issuer|", "--view|"} {
			_, err := parseWords(t, command+"|"+flag)
			if err == nil || !strings.Contains(err.Error(), "the value is empty") {
				t.Errorf("%s|%s: got %v, want a refusal of the empty value", command, flag, err)
			}
		}
		if _, err := parseWords(t, command+"|--site=a,b"); err != nil {
			t.Errorf("%s with two sites: %v", command, err)
		}
	}
}

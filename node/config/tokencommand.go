package config

import (
	"fmt"
	"net/url"
)

// A TokenCommand prints a bearer token for one DICOMweb server. Only a node's own configuration
// can define one. The ring stores just the name, so a remote admin can neither choose the program
// nor send its tokens to another server.
type TokenCommand struct {
	Name string `yaml:"name" json:"name"`
	// URL is the base URL of the server that may get the tokens.
	URL string `yaml:"url" json:"url"`
	// Command is a program and its arguments.
	Command []string `yaml:"command" json:"-"`
}

func validateTokenCommands(list []TokenCommand, fault func(setting, format string, args ...any)) {
	taken := map[string]bool{}
	for i, c := range list {
		entry := fmt.Sprintf("token_commands[%d]", i)
		if c.Name == "" || taken[c.Name] {
			fault(entry+".name", "is empty or used twice: give each command its own name")
		}
		taken[c.Name] = true
		u, err := url.Parse(c.URL)
		if err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" {
			fault(entry+".url", "want the server's base URL, such as https://pacs.example.org/dicom-web")
		}
		if len(c.Command) == 0 || c.Command[0] == "" {
			fault(entry+".command", "names no program: write a list, such as [/usr/local/bin/get-token]")
		}
	}
}

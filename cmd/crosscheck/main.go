// Command crosscheck type-checks packages and their tests for another system:
//
//	crosscheck GOOS GOARCH PACKAGE...
//
// It reads the source and compiles nothing, so it takes seconds where go vet takes minutes.
package main

import (
	"fmt"
	"os"

	"golang.org/x/tools/go/packages"
)

func main() {
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "usage: crosscheck GOOS GOARCH PACKAGE...")
		os.Exit(2)
	}
	target := os.Args[1] + "/" + os.Args[2]
	loaded, err := packages.Load(&packages.Config{
		// With NeedDeps and NeedSyntax, dependencies are read from source too.
		Mode:  packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedSyntax | packages.NeedTypes | packages.NeedTypesSizes,
		Env:   append(os.Environ(), "GOOS="+os.Args[1], "GOARCH="+os.Args[2], "CGO_ENABLED=0"),
		Tests: true,
	}, os.Args[3:]...)
	if err != nil {
		fmt.Fprintf(os.Stderr, "crosscheck: cannot list the packages for %s: %v\n", target, err)
		os.Exit(1)
	}
	if len(loaded) == 0 {
		fmt.Fprintf(os.Stderr, "crosscheck: no package matches %q\n", os.Args[3:])
		os.Exit(1)
	}
	if n := packages.PrintErrors(loaded); n > 0 {
		fmt.Fprintf(os.Stderr, "crosscheck: %d errors for %s\n", n, target)
		os.Exit(1)
	}
	fmt.Println("crosscheck: no errors for", target)
}

package main

import (
	"bytes"
	"fmt"
	"go/constant"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// mayChange lists the constants whose value grows from release to release.
var mayChange = []string{"catalog.Edition"}

// A record collects the lines of the test file.
type record struct {
	imports   map[string]string // import path by local name
	earlier   map[string]bool   // lines of earlier records, without their layout
	uses      bytes.Buffer      // declarations that must compile
	constants bytes.Buffer      // rows of the table of values
}

func (r *record) use(format string, args ...any) {
	if line := fmt.Sprintf(format, args...); r.isNew(line) {
		fmt.Fprintln(&r.uses, line)
	}
}

// qualify imports p and returns its local name.
func (r *record) qualify(p *types.Package) string {
	name := p.Name()
	for r.imports[name] != "" && r.imports[name] != p.Path() {
		name += "2"
	}
	r.imports[name] = p.Path()
	return name
}

var (
	unexportedName = regexp.MustCompile(`\w\.[a-z]`)
	compilerName   = regexp.MustCompile(`#rv\d+ `) // given to blank results in export data
)

// spell returns t as source, or "" if a program outside its package cannot write it.
func (r *record) spell(t types.Type) string {
	isInternal := strings.Contains(t.String(), "/internal/")
	if isInternal || unexportedName.MatchString(types.TypeString(t, (*types.Package).Name)) {
		return ""
	}
	return compilerName.ReplaceAllString(types.TypeString(t, r.qualify), "_ ")
}

func (r *record) addPackage(p *types.Package) {
	for _, name := range p.Scope().Names() {
		if !token.IsExported(name) {
			continue
		}
		qualified := r.qualify(p) + "." + name
		switch o := p.Scope().Lookup(name).(type) {
		case *types.Const:
			r.addConstant(qualified, o)
		case *types.Var:
			r.addValue("&"+qualified, types.NewPointer(o.Type()))
		case *types.Func:
			r.addValue(qualified, o.Type())
		case *types.TypeName:
			r.addType(qualified, o.Type())
		}
	}
}

// instantiate gives a generic function or type n arguments of type string. If a constraint forbids
// strings, the record does not compile, and this function must learn another type.
func instantiate(name string, generic types.Type, n int) (string, types.Type) {
	arguments := slices.Repeat([]types.Type{types.Typ[types.String]}, n)
	t, _ := types.Instantiate(nil, generic, arguments, false) // only validation returns errors
	return name + "[string" + strings.Repeat(", string", n-1) + "]", t
}

func (r *record) addValue(expression string, t types.Type) {
	if s, ok := t.(*types.Signature); ok && s.TypeParams().Len() > 0 {
		expression, t = instantiate(expression, s, s.TypeParams().Len())
	}
	r.use("_ %s = %s", r.spell(t), expression)
}

func (r *record) addConstant(name string, c *types.Const) {
	value := c.Val().ExactString()
	if c.Val().Kind() == constant.Float {
		value = c.Val().String()
	}
	if b, ok := c.Type().(*types.Basic); !ok || b.Info()&types.IsUntyped == 0 {
		value = fmt.Sprintf("%s(%s)", r.spell(c.Type()), value)
	}
	if slices.Contains(mayChange, name) {
		r.use("_ = %s", name)
		return
	}
	if row := fmt.Sprintf("{%q, %s == %s}", name, name, value); r.isNew(row) {
		fmt.Fprintln(&r.constants, row+",")
	}
}

func (r *record) addType(name string, t types.Type) {
	if n, ok := t.(*types.Named); ok && n.TypeParams().Len() > 0 {
		name, t = instantiate(name, n, n.TypeParams().Len())
	}
	if types.Comparable(t) {
		r.use("_ map[%s]bool", name)
	}
	switch u := t.Underlying().(type) {
	case *types.Struct:
		r.addFields(name, u)
	case *types.Interface:
		r.addInterface(name, u)
		return
	default:
		if under := r.spell(u); under != "" {
			r.use("_ = (*%s)(new(%s))", name, under)
		}
	}
	r.addMethods(name, t)
}

// addFields writes a keyed literal, which a field that moved into an embedded struct would break.
func (r *record) addFields(name string, s *types.Struct) {
	var fields []string
	for f := range s.Fields() {
		if !f.Exported() {
			continue
		}
		if t := r.spell(f.Type()); t != "" {
			fields = append(fields, fmt.Sprintf("%s: *new(%s)", f.Name(), t))
		} else {
			r.use("_ = new(%s).%s", name, f.Name())
		}
	}
	r.use("_ = &%s{%s}", name, strings.Join(fields, ", "))
}

// addInterface holds an interface to the same methods: one more would break its implementations.
func (r *record) addInterface(name string, i *types.Interface) {
	methods := slices.Collect(i.Methods())
	if slices.ContainsFunc(methods, func(m *types.Func) bool { return !m.Exported() }) {
		r.use("_ %s", name)
		return
	}
	if literal := r.spell(i); literal != "" {
		r.use("_ %s = (%s)(nil)", name, literal)
		r.use("_ %s = %s(nil)", literal, name)
	}
}

func (r *record) addMethods(name string, t types.Type) {
	ofValue := types.NewMethodSet(t)
	for m := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if !m.Obj().Exported() {
			continue
		}
		receiver := "(*" + name + ")(nil)"
		if ofValue.Lookup(nil, m.Obj().Name()) != nil {
			receiver = "[1]" + name + "{}[0]" // not addressable, so a pointer receiver would not do
		}
		r.addValue(receiver+"."+m.Obj().Name(), m.Type())
	}
}

// file returns the source of the test file.
func (r *record) file(commit string) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "// Code generated by cmd/released from release %s. DO NOT EDIT.\n\npackage main_test\n\nimport (\n", commit)
	r.imports["testing"] = "testing"
	for _, name := range slices.Sorted(maps.Keys(r.usedImports())) {
		fmt.Fprintf(&b, "%s %q\n", name, r.imports[name])
	}
	fmt.Fprintf(&b, ")\n\n// This function only has to compile.\nfunc _() {\n")
	for line := range strings.Lines(r.uses.String()) {
		b.WriteString("var " + line)
	}
	fmt.Fprintf(&b, "}\n\nfunc TestConstantsOf%s(t *testing.T) {\nfor _, c := range []struct{name string; same bool}{\n%s", commit, &r.constants)
	b.WriteString("} {\nif !c.same {\nt.Errorf(\"%s no longer has its released value\", c.name)\n}\n}\n}\n")
	return b.Bytes()
}

package route

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"

	"osteon/dicomsvc/parse"
)

// A literal is a constant in a condition, with the field that it is compared with.
type literal struct {
	value string
	at    int // in runes from the start of the condition
	// field is empty if the literal is not compared with a field or with an item of one.
	field string
	// operator reads with the field on its left. Both != and in count as ==.
	operator string
}

var mirrored = map[string]string{
	operators.Less: operators.Greater, operators.LessEquals: operators.GreaterEquals,
	operators.Greater: operators.Less, operators.GreaterEquals: operators.LessEquals,
}

// literalsIn returns the literals of a condition from left to right, or none if it does not parse.
func literalsIn(text string) (list []literal) {
	env, err := environment()
	if err != nil || len(text) > ConditionBytesMax {
		return nil
	}
	parsed, issues := env.Parse(text)
	if issues.Err() != nil {
		return nil
	}
	tree := parsed.NativeRep()
	for _, e := range ast.MatchDescendants(ast.NavigateAST(tree), ast.KindMatcher(ast.LiteralKind)) {
		span, _ := tree.SourceInfo().GetOffsetRange(e.ID())
		l := literal{value: fmt.Sprint(e.AsLiteral().Value()), at: int(span.Start)}
		l.field, l.operator = comparedWith(e)
		list = append(list, l)
	}
	slices.SortStableFunc(list, func(a, b literal) int { return a.at - b.at })
	return list
}

// comparedWith returns the field on the other side of a comparison with e, or with a list of e.
func comparedWith(e ast.NavigableExpr) (field, operator string) {
	parent, ok := e.Parent()
	switch {
	case ok && parent.Kind() == ast.ListKind:
		return comparedWith(parent)
	case !ok || parent.Kind() != ast.CallKind || len(parent.Children()) != 2:
		return "", ""
	}
	other, operator := parent.Children()[0], parent.AsCall().FunctionName()
	isLeft := other.ID() == e.ID()
	if isLeft {
		other, operator = parent.Children()[1], cmp.Or(mirrored[operator], operator)
	}
	switch {
	case operator == operators.Equals, operator == operators.NotEquals, operator == operators.In:
		return fieldOf(other), operators.Equals
	case mirrored[operator] != "", parent.AsCall().IsMemberFunction() && !isLeft:
		return fieldOf(other), operator
	}
	return "", ""
}

// fieldOf returns the field that e names, or of which e is an item.
func fieldOf(e ast.NavigableExpr) string {
	if e.Kind() == ast.CallKind && e.AsCall().FunctionName() == operators.Index {
		return fieldOf(e.Children()[0])
	}
	for outer, ok := e.Parent(); ok; outer, ok = outer.Parent() {
		if outer.Kind() == ast.ComprehensionKind && outer.AsComprehension().IterVar() == e.AsIdent() {
			return outer.AsComprehension().IterRange().AsIdent()
		}
	}
	return e.AsIdent()
}

var yearAndMonth = regexp.MustCompile(`^(\d{4})[-/.](\d\d)?[-/.]?$`)

// withDICOMDates rewrites the days that a condition compares with date as "YYYYMMDD". CEL compares
// them as text, so any other form would select the wrong studies.
func withDICOMDates(text string) string {
	for _, l := range slices.Backward(literalsIn(text)) {
		if l.field != "date" || l.operator == "matches" {
			continue
		}
		date := yearAndMonth.ReplaceAllString(l.value, "$1$2")
		if day, err := parse.Date(l.value); err == nil {
			date = day.Format(dateLayout)
		}
		runes := []rune(text)
		for _, quote := range []string{`"`, "'", ""} {
			rest, ok := strings.CutPrefix(string(runes[l.at:]), quote+l.value+quote)
			if ok && l.value != "" && (date != l.value || quote == "") {
				text = string(runes[:l.at]) + strconv.Quote(date) + rest
			}
		}
	}
	return text
}

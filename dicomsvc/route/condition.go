package route

import (
	"fmt"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
)

// A Field is a variable that conditions can use.
type Field struct {
	Name string `json:"name"`
	// Type is "text", "list" (of texts) or "number".
	Type    string `json:"type"`
	Meaning string `json:"meaning"`
}

// Fields returns the variables of a condition.
func Fields() []Field {
	return []Field{
		{"modalities", "list", "Modality of each series, such as CT"},
		{"description", "text", "Study Description"},
		{"accession", "text", "Accession Number"},
		{"date", "text", "Study Date, as YYYYMMDD"},
		{"age_days", "number", "Days from the Study Date to the arrival of the newest instance; -1 without a date"},
		{"institution", "text", "Institution Name"},
		{"department", "text", "Institutional Department Name"},
		{"referring_physician", "text", "Referring Physician's Name, as Family^Given"},
		{"procedure_codes", "list", "Code Value of each Procedure Code"},
		{"patient_id", "text", "Patient ID"},
		{"issuer", "text", "Issuer of Patient ID"},
		{"patient_sex", "text", "Patient's Sex: F, M or O"},
		{"patient_age", "number", "Full years on the Study Date; -1 if unknown"},
		{"body_parts", "list", "Body Part Examined of each series"},
		{"series_descriptions", "list", "Series Description of each series"},
		{"protocols", "list", "Protocol Name of each series"},
		{"stations", "list", "Station Name of each series"},
		{"manufacturers", "list", "Manufacturer of each series"},
		{"models", "list", "Manufacturer's Model Name of each series"},
		{"sop_classes", "list", "SOP Class UID of each instance"},
		{"series", "number", "Number of series"},
		{"instances", "number", "Number of instances"},
		{"senders", "list", "AE titles that stored the instances with C-STORE"},
		{"sites", "list", "Sites whose nodes received the instances"},
	}
}

var environment = sync.OnceValues(func() (*cel.Env, error) {
	types := map[string]*cel.Type{"text": cel.StringType, "list": cel.ListType(cel.StringType), "number": cel.IntType}
	options := []cel.EnvOption{cel.ExtendedValidations(), cel.ASTValidators(cel.ValidateComprehensionNestingLimit(nestingMax))}
	for _, f := range Fields() {
		options = append(options, cel.Variable(f.Name, types[f.Type]))
	}
	return cel.NewEnv(options...)
})

// A condition is a compiled CEL expression. It is safe for concurrent use.
type condition struct{ program cel.Program }

// compile checks the syntax, names and types of a condition. Its errors wrap status.ErrMalformed.
func compile(text string) (condition, error) {
	switch {
	case strings.TrimSpace(text) == "":
		return condition{}, invalid(`the condition is empty; write one such as "CT" in modalities, or true for every study`)
	case len(text) > ConditionBytesMax:
		return condition{}, invalid("the condition is longer than %d bytes; split it into several routes", ConditionBytesMax)
	}
	env, err := environment()
	if err != nil {
		return condition{}, fmt.Errorf("set up CEL: %w", err)
	}
	tree, issues := env.Compile(withDICOMDates(text))
	if issues.Err() != nil {
		first := issues.Errors()[0]
		return condition{}, invalid("the condition is wrong at line %d, column %d: %s",
			max(first.Location.Line(), 1), max(first.Location.Column(), 0)+1, explain(first.Message))
	}
	if !tree.OutputType().IsExactType(cel.BoolType) {
		return condition{}, invalid(`the condition must be true or false, but its type is %s; compare it with something, as in instances > 10`, tree.OutputType())
	}
	program, err := env.Program(tree, cel.CostLimit(costMax), cel.EvalOptions(cel.OptOptimize))
	if err != nil {
		return condition{}, invalid("the condition is wrong: %v", err)
	}
	return condition{program}, nil
}

// explain adds the next step to the most common messages of CEL.
func explain(message string) string {
	message = strings.Replace(message, " (in container '')", "", 1)
	switch {
	case strings.HasPrefix(message, "undeclared reference"):
		var names []string
		for _, f := range Fields() {
			names = append(names, f.Name)
		}
		return message + "; put text in quotes, or use one of these fields: " + strings.Join(names, ", ")
	case strings.Contains(message, "no matching overload"):
		return message + `; test a list with in, as in "CT" in modalities; write text and dates in quotes, and numbers without`
	case strings.HasPrefix(message, "Syntax error"):
		return message + "; compare with ==, and combine with &&, || and !"
	}
	return message
}

// holds evaluates the condition. The text of an error can quote the study's attributes.
func (c condition) holds(fields map[string]any) (bool, error) {
	value, _, err := c.program.Eval(fields)
	if err != nil {
		return false, err
	}
	return value.Value() == true, nil
}

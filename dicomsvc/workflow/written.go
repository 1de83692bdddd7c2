package workflow

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"osteon/dicomsvc/dicom"
)

var (
	decimalString = regexp.MustCompile(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$`)
	integerString = regexp.MustCompile(`^([+-]?\d+)(\.0*)?$`)
)

// ParseWrittenJSON reads one data set in DICOM JSON, alone or in an array.
func ParseWrittenJSON(text []byte) (*dicom.Dataset, error) {
	var object []byte
	objects := 0
	if err := dicom.SplitJSON(text, func(next []byte) { object, objects = next, objects+1 }); err != nil {
		return nil, err
	}
	if objects != 1 {
		return nil, fmt.Errorf("the JSON array holds %d data sets; send one in each request", objects)
	}
	return dicom.ParseJSON(object, dicom.Limits{})
}

// TidyWritten prepares a worklist entry or a workitem that a person or a script wrote, so that
// scanners can match and read it. It turns code strings such as the modality into upper case, and
// refuses numbers that DICOM does not allow. Errors: *AttributeFault.
func TidyWritten(set *dicom.Dataset) error {
	for i := range set.Elements {
		el := &set.Elements[i]
		for _, item := range el.Items {
			if err := TidyWritten(item); err != nil {
				return err
			}
		}
		vr := dicom.VROf(el.Tag)
		if el.Tag.IsPrivate() || !el.VR.IsString() || vr != dicom.CS && vr != dicom.DS && vr != dicom.IS {
			continue
		}
		values := strings.Split(string(bytes.TrimRight(el.Value, "\x00")), `\`)
		for j, value := range values {
			switch value = strings.TrimSpace(value); {
			case value == "":
			case vr == dicom.CS:
				value = strings.Map(upperASCII, value)
			case vr == dicom.DS && !decimalString.MatchString(value):
				return &AttributeFault{Tag: el.Tag, Text: el.Tag.Keyword() + " is not a decimal string: write a number with a point and without a unit, such as 70.5"}
			case vr == dicom.IS && !integerString.MatchString(value):
				return &AttributeFault{Tag: el.Tag, Text: el.Tag.Keyword() + " is not a whole number"}
			case vr == dicom.IS:
				value, _, _ = strings.Cut(value, ".")
			}
			values[j] = value
		}
		tidy := strings.Join(values, `\`)
		el.Value = []byte(tidy + strings.Repeat(" ", len(tidy)%2))
	}
	return nil
}

func upperASCII(r rune) rune {
	if 'a' <= r && r <= 'z' {
		return r - 'a' + 'A'
	}
	return r
}

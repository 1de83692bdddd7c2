package parse

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// standardModalities are the defined and retired terms of PS3.3 §C.7.3.1.1.1.
var standardModalities = strings.Fields(`
	ANN AR ASMT AU BDUS BI BMD CFM CR CT CTPROTOCOL DG DMS DOC DX ECG EEG EMG EOG EPS ES FID GM HC HD
	IO IOL IVOCT IVUS KER KO LEN LS M3D MG MR NM OAM OCT OP OPM OPT OPTBSV OPTENF OPV OSS OT PA PLAN
	POS PR PT PX REG RESP RF RG RTDOSE RTIMAGE RTINTENT RTPLAN RTRAD RTRECORD RTSEGANN RTSTRUCT RWV
	SEG SM SMR SR SRF STAIN TEXTUREMAP TG US VA XA XAPROTOCOL XC
	AS CD CF CP CS DD DF DM DS EC FA FS LP MA MS OPR ST VF`)

// modalityWords maps everyday names to the codes that devices send.
var modalityWords = map[string]string{
	"MAMMO": "MG", "MAMMOGRAM": "MG", "MAMMOGRAPHY": "MG", "MRI": "MR", "MRT": "MR", "PET": "PT",
	"SPECT": "NM", "SONO": "US", "ULTRASOUND": "US", "XRAY": "CR,DX", "XR": "CR,DX", "EKG": "ECG",
	"DEXA": "BMD", "DXA": "BMD", "ANGIO": "XA", "RT": "RTPLAN,RTDOSE,RTIMAGE,RTSTRUCT,RTRECORD",
}

// Modality reads one modality code in any case. The code may be a private one: see CheckModality.
func Modality(text string) (string, error) {
	codes, err := Modalities(text)
	if err != nil {
		return "", err
	}
	if len(codes) > 1 {
		return "", fmt.Errorf("%.40q names %d modalities: want one, such as %s", text, len(codes), codes[0])
	}
	return codes[0], nil
}

// Modalities reads one or more modality codes in any case. Commas, semicolons, slashes, backslashes
// and plus signs separate them. Spaces separate standard codes only, because a private code may
// contain a space.
func Modalities(text string) (codes []string, err error) {
	var all []string
	for _, item := range split(strings.ToUpper(plain(text)), `,;/\+|`) {
		words := strings.Fields(item)
		if slices.ContainsFunc(words, func(word string) bool { return CheckModality(word) != nil }) {
			words = []string{item}
		}
		all = append(all, words...)
	}
	codes = List(strings.Join(all, ","))
	for _, code := range codes {
		if len(code) > 16 || strings.Trim(code, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_ ") != "" {
			return nil, fmt.Errorf("%.40q is not a modality: want a code of at most 16 letters and digits, such as CT, MR or MG", code)
		}
	}
	if len(codes) == 0 {
		return nil, errors.New("the modality is empty: want a code such as CT, MR or MG")
	}
	return codes, nil
}

// CheckModality returns an error unless DICOM defines the code. The error suggests the right code
// for an everyday name such as MAMMO.
func CheckModality(code string) error {
	switch {
	case slices.Contains(standardModalities, code):
		return nil
	case modalityWords[code] != "":
		return fmt.Errorf("%q is not a DICOM modality code: write %s", code, modalityWords[code])
	}
	return fmt.Errorf("%.40q is not a DICOM modality code: want one such as CT, MR, MG, US, CR, DX, NM or PT", code)
}

// MeantModalities returns the standard codes that a text probably stands for: MG and CT for
// "Mammo, ct". It serves stored text that can no longer be refused.
func MeantModalities(text string) (codes []string) {
	for _, word := range strings.FieldsFunc(strings.ToUpper(text), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		if CheckModality(word) == nil {
			codes = append(codes, word)
		}
		codes = append(codes, List(modalityWords[word])...)
	}
	return codes
}

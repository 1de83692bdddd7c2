package main

import (
	"context"
	"fmt"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/node/admin"
)

type studyMoveCmd struct {
	UID     string            `arg:"" help:"Study Instance UID."`
	Patient string            `help:"Move the study to this patient, given as ID or ID^^^ISSUER." placeholder:"ID"`
	Into    string            `help:"Move into the study with this UID, including instances that arrive later. The word new creates a study with a new UID." placeholder:"UID" kind:"uid"`
	Series  string            `help:"With --into: move only this series." placeholder:"UID"`
	New     bool              `help:"The receiving patient or study is not in the archive yet."`
	Alike   bool              `help:"With --patient: also move the other studies under this ID that have the same name, birth date and sex."`
	Set     map[string]string `help:"With --new: an attribute of the new patient, such as PatientName=DOE^JANE. Repeat for more. Without another name, the study keeps its own description." placeholder:"KEYWORD=VALUE" mapsep:"none"`
	correctionFlags
}

func (c studyMoveCmd) Run(ctx context.Context, g *Globals) error {
	req := admin.CorrectionRequest{
		Kind: "study move", Study: c.UID, To: c.Patient, Series: c.Series, ToStudy: c.Into, New: c.New, Values: c.Set, Alike: c.Alike,
	}
	switch {
	case c.Into == "" && (c.Patient == "" || c.Series != ""):
		return fmt.Errorf("%w: name the patient to move the study to with --patient, or the study with --into", term.ErrUsage)
	case strings.EqualFold(c.Into, "new"):
		req.Kind, req.ToStudy, req.New = "series move", "", true
	case c.Into != "":
		req.Kind = "series move"
	}
	return g.correct(ctx, req, c.correctionFlags)
}

type studyCorrectCmd struct {
	UID    string            `arg:"" help:"Study Instance UID."`
	Series string            `help:"Correct this series instead of the study." placeholder:"UID"`
	Image  string            `name:"instance" help:"With --series: correct ImageLaterality or ViewPosition of this image only." placeholder:"UID"`
	Set    map[string]string `help:"Attribute and its new value, such as AccessionNumber=A17. Repeat for more." placeholder:"KEYWORD=VALUE" mapsep:"none"`
	Order  string            `help:"Attach the study to the order with this accession number. The order also supplies a missing referrer and description." placeholder:"NUMBER" kind:"id"`
	correctionFlags
}

func (c studyCorrectCmd) Run(ctx context.Context, g *Globals) error {
	req := admin.CorrectionRequest{Kind: "study correct", Study: c.UID, Series: c.Series, Values: c.Set, Order: c.Order, Instance: c.Image}
	if len(c.Set) == 0 && c.Order == "" {
		return fmt.Errorf("%w: name an attribute with --set KEYWORD=VALUE, or an order with --order", term.ErrUsage)
	}
	if c.Series != "" {
		req.Kind = "series correct"
	} else if c.Image != "" {
		return fmt.Errorf("%w: name the series of the image with --series", term.ErrUsage)
	}
	return g.correct(ctx, req, c.correctionFlags)
}

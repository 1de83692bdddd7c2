package verify

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"osteon/dicomsvc/status"
	"osteon/raft/link"
)

// summaryLabel names the format of the statement, whose body is a Summary in JSON.
const summaryLabel = "migration report 1"

// A Summary is the result of a report. It names no patient and no study.
type Summary struct {
	Source string `json:"source"`
	// Node made the report for the user By.
	Node string `json:"node"`
	By   string `json:"by"`
	// Began is when the source was asked for its studies. At is when the report ended.
	Began time.Time `json:"began"`
	At    time.Time `json:"at"`
	// Studies and Instances count what the source has.
	Studies   int `json:"studies"`
	Instances int `json:"instances"`
	// Of those instances, Here are in the ring, and Deleted were deleted in it. Sealed are here and
	// survive the loss of a site. Sampled were retrieved again and compared.
	Here    int `json:"here"`
	Deleted int `json:"deleted"`
	Sealed  int `json:"sealed"`
	Sampled int `json:"sampled"`
	// Differences counts the rows of the CSV, and Blocking those that forbid turning the source off.
	Differences int          `json:"differences"`
	Blocking    int          `json:"blocking"`
	Kinds       map[Kind]int `json:"kinds"`
	// CSVDigest is the SHA-256 of the CSV, in hexadecimal.
	CSVDigest  string `json:"csv_sha256"`
	MayTurnOff bool   `json:"may_turn_off"`
	Verdict    string `json:"verdict"`
}

// Signed is a summary with its proof.
type Signed struct {
	Summary Summary `json:"summary"`
	// Statement is the summary as the node signed it, encoded as a link.Statement.
	Statement []byte `json:"statement"`
}

func (s *Summary) conclude() {
	s.MayTurnOff = s.Blocking == 0
	switch {
	case !s.MayTurnOff:
		s.Verdict = fmt.Sprintf("Keep %s running. Differences to resolve: %d.", s.Source, s.Blocking)
	case s.Deleted > 0:
		s.Verdict = fmt.Sprintf("%s may be turned off. Apart from what was deleted here, everything is here and sealed against the loss of a site.", s.Source)
	default:
		s.Verdict = fmt.Sprintf("%s may be turned off. Everything is here and sealed against the loss of a site.", s.Source)
	}
}

func (s *Service) sign(summary Summary) (Signed, error) {
	body, err := json.Marshal(summary)
	if err != nil {
		return Signed{}, err
	}
	said, err := s.cfg.Signer.State(summaryLabel, body)
	if err != nil {
		return Signed{}, err
	}
	return Signed{Summary: summary, Statement: said.Append(nil)}, nil
}

// Check returns the summary if a node of this ring signed it and nobody has changed it. Otherwise
// the error wraps status.ErrMalformed.
func (s *Service) Check(signed Signed) (summary Summary, err error) {
	said, err := link.ParseStatement(signed.Statement)
	if err == nil {
		err = json.Unmarshal(said.Body, &summary)
	}
	if err != nil {
		return Summary{}, malformed{fmt.Errorf("this is not a signed summary of a migration report: %v", err)}
	}
	if _, err := s.cfg.Signer.Check(summaryLabel, said, summary.At); err != nil {
		return Summary{}, malformed{fmt.Errorf("no node of this ring signed the summary: %v", err)}
	}
	want, _ := json.Marshal(summary)
	if got, err := json.Marshal(signed.Summary); err != nil || !bytes.Equal(got, want) {
		return Summary{}, malformed{errors.New("the summary was changed after it was signed")}
	}
	return summary, nil
}

// malformed is status.ErrMalformed without its text, which speaks of a DICOM object.
type malformed struct{ error }

func (malformed) Is(target error) bool { return target == status.ErrMalformed }

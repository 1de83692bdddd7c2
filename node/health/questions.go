package health

import (
	"fmt"
	"math"
	"time"
)

// questionWaitMax is how long a question of quality control may stay open before the admins hear of it.
const questionWaitMax = 7 * 24 * time.Hour

// Questions counts the open questions of quality control, without the likely duplicates.
type Questions struct {
	Open   int       `json:"open"`
	Oldest time.Time `json:"oldest,omitzero"`
}

// A questionWatch reports the open questions. Its count is nil while it is not known.
type questionWatch struct {
	count func() *Questions
	now   func() time.Time
}

func questionsOf(rep *Reporter) questionWatch {
	if rep.cfg.Questions == nil {
		return questionWatch{count: func() *Questions { return nil }}
	}
	return questionWatch{rep.cfg.Questions, rep.env.Now}
}

func (w questionWatch) age(q *Questions) time.Duration {
	if q.Open == 0 {
		return 0
	}
	return max(0, w.now().Sub(q.Oldest))
}

func (w questionWatch) metrics(gauge func(name, help string, value func() float64)) {
	of := func(value func(*Questions) float64) func() float64 {
		return func() float64 {
			if q := w.count(); q != nil {
				return value(q)
			}
			return math.NaN()
		}
	}
	gauge("osteon_qc_open_questions", "Open questions of quality control, without likely duplicates.", of(func(q *Questions) float64 { return float64(q.Open) }))
	gauge("osteon_qc_oldest_question_seconds", "How long the oldest question of quality control has been open.", of(func(q *Questions) float64 { return w.age(q).Seconds() }))
}

func (w questionWatch) concerns() []Finding {
	q := w.count()
	if q == nil || q.Open == 0 {
		return nil
	}
	f := Finding{Check: "questions", Health: worse(w.age(q) > questionWaitMax, false)}
	f.Found = fmt.Sprintf("open questions of quality control: %d, the oldest since %s", q.Open, q.Oldest.Local().Format(time.DateTime))
	if f.Health != HealthGood {
		f.Remedy = "Have a curator answer them, with osteon qc list or on the console's page Quality control."
		f.Works = "Staff see a study in question with a warning, and links do not get it. What was not filed is kept."
	}
	return []Finding{f}
}

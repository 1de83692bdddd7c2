package main

const secondaryCapture = "1.2.840.10008.5.1.4.1.1.7"

const stowBoundary = "part-of-the-test"

const worklistEntry = `{
 "00080050":{"vr":"SH","Value":["ACC7"]}, "00100010":{"vr":"PN","Value":[{"Alphabetic":"Test^Worklist"}]}, "00100020":{"vr":"LO","Value":["PID7"]},
 "0020000D":{"vr":"UI","Value":["2.25.77"]}, "00401001":{"vr":"SH","Value":["RP7"]},
 "00400100":{"vr":"SQ","Value":[{"00080060":{"vr":"CS","Value":["CT"]}, "00400001":{"vr":"AE","Value":["CT1"]}, "00400002":{"vr":"DA","Value":["20260301"]},
  "00400003":{"vr":"TM","Value":["101500"]}, "00400009":{"vr":"SH","Value":["SPS7"]}}]}}`

const workitemBody = `{
 "00404005":{"vr":"DT","Value":["20260301101500"]}, "00404041":{"vr":"CS","Value":["READY"]}, "00741200":{"vr":"CS","Value":["HIGH"]},
 "00741204":{"vr":"LO","Value":["Segment"]}, "00741000":{"vr":"CS","Value":["SCHEDULED"]}}`

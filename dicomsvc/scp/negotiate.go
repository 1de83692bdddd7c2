package scp

import (
	"slices"
	"strings"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/pixel"
)

const (
	standardRoot = "1.2.840.10008."
	// storageArc holds the storage SOP classes, those that the standard will define included.
	storageArc = "1.2.840.10008.5.1.4.1.1."
	// storageService is the Storage Service Class (PS3.6 Table A-1), as common extended negotiation names it.
	storageService = "1.2.840.10008.4.2"
)

// notStored are the SOP classes of the storage arc that are queries and retrievals: protocols and
// inventories (PS3.4 Annexes HH and JJ).
var notStored = []string{
	"1.2.840.10008.5.1.4.1.1.200.4", "1.2.840.10008.5.1.4.1.1.200.5", "1.2.840.10008.5.1.4.1.1.200.6",
	"1.2.840.10008.5.1.4.1.1.201.2", "1.2.840.10008.5.1.4.1.1.201.3", "1.2.840.10008.5.1.4.1.1.201.4",
	"1.2.840.10008.5.1.4.1.1.201.5", "1.2.840.10008.5.1.4.1.1.201.6",
}

// isStorage reports whether instances of a SOP class are stored: every storage class of PS3.4 §B.5, retired
// ones too, whatever else the standard puts in their arc, and private classes, about which nobody but
// their maker can tell (PS3.4 §B.1). The DICOMDIR is a file and no instance, and what belongs to no study is not kept.
func isStorage(abstract string) bool {
	switch {
	case abstract == dicom.MediaStorageDirectoryStorage || dicom.NonPatient(abstract) || slices.Contains(notStored, abstract):
		return false
	case strings.HasPrefix(abstract, standardRoot):
		return strings.HasPrefix(abstract, storageArc) && dicom.ValidUID(abstract) || isStandardStorage(abstract)
	}
	return dicom.ValidUID(abstract)
}

func isStandardStorage(abstract string) bool {
	for uid := range dicom.StorageClasses {
		if uid == abstract {
			return true
		}
	}
	return false
}

// foreign are the classes that the peer itself says belong to another service than storage (PS3.7 §D.3.3.6).
func foreign(r *dul.Request) map[string]bool {
	out := map[string]bool{}
	for _, c := range r.User.CommonExtended {
		if c.ServiceClass != "" && c.ServiceClass != storageService && !isStandardStorage(c.SOPClass) {
			out[c.SOPClass] = true
		}
	}
	return out
}

// receivedClasses returns the classes that the peer offers to receive by C-GET. Horos proposes C-GET
// without role selection, so beside C-GET a class counts unless the peer declines the SCP role.
func receivedClasses(r *dul.Request) map[string]bool {
	receives := map[string]bool{}
	isGet := func(pc dul.ProposedContext) bool { return models[pc.AbstractSyntax].operation == dimse.CGetRQ }
	if slices.ContainsFunc(r.Contexts, isGet) {
		for _, pc := range r.Contexts {
			receives[pc.AbstractSyntax] = true
		}
	}
	for _, role := range r.User.Roles {
		receives[role.SOPClass] = role.SCP
	}
	return receives
}

// negotiate answers every proposed context (PS3.8 §9.3.3.2), the role selections (PS3.7 §D.3.3.4) and the
// extended negotiations (PS3.4 §B.3.1, §C.5.1).
func negotiate(r *dul.Request, names dicomsvc.NameMatching, codecs pixel.Codecs) (a *dul.Acceptance, agreed map[string]agreement) {
	a, agreed = &dul.Acceptance{}, map[string]agreement{}
	other, receives := foreign(r), receivedClasses(r)
	for _, pc := range r.Contexts {
		if other[pc.AbstractSyntax] {
			a.Contexts = append(a.Contexts, dul.ContextResult{ID: pc.ID, Result: dul.ContextAbstractSyntax})
			continue
		}
		res := answerContext(pc)
		if res.Result == dul.ContextAccepted && receives[pc.AbstractSyntax] && isStorage(pc.AbstractSyntax) {
			res.TransferSyntax = sentIn(codecs, pc.AbstractSyntax, pc.TransferSyntaxes)
		}
		a.Contexts = append(a.Contexts, res)
	}
	for _, role := range r.User.Roles {
		if isStorage(role.SOPClass) || role.SOPClass == dimse.StorageCommitmentClass { // whose SCP reports in its role
			a.Roles = append(a.Roles, role)
		}
	}
	for _, e := range r.User.Extended {
		switch {
		case len(e.Info) == 0:
		case isModel(e.SOPClass), slices.Contains(worklists, e.SOPClass):
			var info []byte
			agreed[e.SOPClass], info = agree(e.SOPClass, e.Info, names)
			a.Extended = append(a.Extended, dul.ExtendedNegotiation{SOPClass: e.SOPClass, Info: info})
		case isStorage(e.SOPClass):
			a.Extended = append(a.Extended, dul.ExtendedNegotiation{SOPClass: e.SOPClass, Info: storageLevel(len(e.Info))})
		}
	}
	return a, agreed
}

// storageLevel is the answer to a storage extended negotiation of n bytes (PS3.4 Table B.3-1): level 2 (full),
// digital signatures level 3 (every bit is preserved), and elements may be coerced, as those of a
// result under a pseudonym are.
func storageLevel(n int) []byte {
	info := make([]byte, n)
	copy(info, []byte{2, 0, 3, 0, 1, 0})
	return info
}

func answerContext(pc dul.ProposedContext) dul.ContextResult {
	res := dul.ContextResult{ID: pc.ID, Result: dul.ContextTransferSyntaxes}
	switch {
	case pc.AbstractSyntax == dimse.VerificationClass || isModel(pc.AbstractSyntax) ||
		slices.Contains(worklists, pc.AbstractSyntax) || normalized[pc.AbstractSyntax] != nil:
		if i := slices.IndexFunc(pc.TransferSyntaxes, dicom.IsNative); i >= 0 {
			res.Result, res.TransferSyntax = dul.ContextAccepted, pc.TransferSyntaxes[i]
		}
	case isStorage(pc.AbstractSyntax):
		if syntax := storedIn(pc.AbstractSyntax, pc.TransferSyntaxes); syntax != "" {
			res.Result, res.TransferSyntax = dul.ContextAccepted, syntax
		}
	default:
		res.Result = dul.ContextAbstractSyntax
	}
	return res
}

// notEncodings are entries of PS3.6 Table A-1 that do not encode a data set for storage: MIME, XML and live
// video.
var notEncodings = []string{
	"1.2.840.10008.1.2.6.1", "1.2.840.10008.1.2.6.2", "1.2.840.10008.1.2.7.1", "1.2.840.10008.1.2.7.2", "1.2.840.10008.1.2.7.3",
}

// preferred takes the sender's first choice, but explicit before implicit VR where both are offered, since only
// explicit VR keeps the types of private elements, and known syntaxes before private ones.
func preferred(proposed []string) string {
	private := ""
	for i, syntax := range proposed {
		_, known := dicom.LookupSyntax(syntax)
		switch {
		case !dicom.ValidUID(syntax) || slices.Contains(notEncodings, syntax):
		case syntax == dicom.GEBigEndianPixels, !known && private == "":
			private = syntax
		case !known:
		case syntax == dicom.ImplicitVRLittleEndian && slices.Contains(proposed[i:], dicom.ExplicitVRLittleEndian):
			return dicom.ExplicitVRLittleEndian
		default:
			return syntax
		}
	}
	return private
}

// storedIn takes the syntax in which the peer sends instances of a class. It avoids a syntax that loses
// pixels, because the peer might compress for it. A video keeps the syntax of its recording.
func storedIn(class string, proposed []string) string {
	whole := preferred(slices.DeleteFunc(slices.Clone(proposed), func(uid string) bool {
		s := dicom.SyntaxOf(uid)
		return s.Lossy() && !(s.Video && slices.Contains(videos, class)) || strings.HasPrefix(s.Name, "JPIP")
	}))
	if _, isKnown := dicom.LookupSyntax(whole); isKnown {
		return whole
	}
	return preferred(proposed)
}

// uneven are the classes of which instances have samples of other than 8 and 16 bits allocated, which no compressed
// syntax holds that is encoded here: Multi-frame Single Bit Secondary Capture, Segmentation and RT Dose.
var uneven = []string{"1.2.840.10008.5.1.4.1.1.7.1", "1.2.840.10008.5.1.4.1.1.66.4", "1.2.840.10008.5.1.4.1.1.481.2"}

// videos are the classes of the standard whose instances are videos (PS3.3 §A.32.5 to §A.32.7).
var videos = []string{"1.2.840.10008.5.1.4.1.1.77.1.1.1", "1.2.840.10008.5.1.4.1.1.77.1.2.1", "1.2.840.10008.5.1.4.1.1.77.1.4.1"}

// sentIn takes the syntax for a context in which instances of a class are sent to the peer by C-GET, whatever they are stored
// in: the peer's first choice where all can be brought into it, else a native one, which gives the most of them a way out.
func sentIn(codecs pixel.Codecs, class string, proposed []string) string {
	first := preferred(proposed)
	if codecs.Encodes(first) && !slices.Contains(uneven, class) || dicom.SyntaxOf(first).Video && slices.Contains(videos, class) {
		return first
	}
	for _, syntax := range slices.Concat([]string{dicom.ExplicitVRLittleEndian, dicom.ImplicitVRLittleEndian}, codecs.Encodings()) {
		if slices.Contains(proposed, syntax) {
			return syntax
		}
	}
	return first
}

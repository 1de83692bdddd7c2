package setting

// FormerCAs holds the CA certificates of the rings that this ring was restored from, in DER and one
// after the other. They are trusted only for the checkpoints of audit logs.
var FormerCAs = Key[[]byte]{"audit/former-cas", verbatim[[]byte]()}

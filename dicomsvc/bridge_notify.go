package dicomsvc

import "osteon/dicomsvc/notify"

type Call = notify.Call

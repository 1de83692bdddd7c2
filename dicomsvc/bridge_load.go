package dicomsvc

import "osteon/dicomsvc/load"

type Stats = load.Stats

package dicomsvc

import "osteon/raft/setting"

type SurviveRule = setting.SurviveRule

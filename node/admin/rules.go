package admin

import (
	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/route"
)

// ruleRequestMax leaves room for the longest condition with every character escaped.
const ruleRequestMax = 8 * route.ConditionBytesMax

// ruleAPI manages the routing rules, and those for devices.
type ruleAPI struct {
	rules     *route.Service
	ofDevices *route.Devices
	profiles  *project.Service
}

func (a *ruleAPI) list(c call) ([]route.Status, error) { return a.rules.List(c.ctx, c.by) }

func (a *ruleAPI) add(c call, r route.Request) (route.Status, error) {
	return a.rules.Add(c.ctx, c.by, r)
}

func (a *ruleAPI) set(c call, r route.Request) (route.Status, error) {
	return a.rules.Set(c.ctx, c.by, c.path("name"), r)
}

func (a *ruleAPI) rehearse(c call, r route.Request) (route.Status, error) {
	return a.rules.Rehearse(c.ctx, c.by, c.path("name"), r)
}

func (a *ruleAPI) rehearseProfile(c call, p deid.Profile) (route.Widening, error) {
	old, err := a.profiles.Profile(c.path("name"))
	if err != nil {
		return route.Widening{}, err
	}
	return a.rules.WideningOfProfile(c.ctx, c.by, old, p)
}

func (a *ruleAPI) remove(c call) (none, error) {
	return none{}, a.rules.Remove(c.ctx, c.by, c.path("name"))
}

func (a *ruleAPI) test(c call, t route.Trial) (route.Report, error) {
	return a.rules.Test(c.ctx, c.by, t)
}

func (*ruleAPI) fields(call) ([]route.Field, error) { return route.Fields(), nil }

func (a *ruleAPI) devices(c call) ([]route.DeviceStatus, error) { return a.ofDevices.List(c.ctx, c.by) }

func (a *ruleAPI) addDevice(c call, r route.DeviceRule) (route.DeviceRule, error) {
	return a.ofDevices.Add(c.ctx, c.by, r)
}

func (a *ruleAPI) removeDevice(c call) (none, error) {
	return none{}, a.ofDevices.Remove(c.ctx, c.by, c.path("name"))
}

func (a *ruleAPI) testDevice(c call, t route.DeviceTrial) (route.DeviceReport, error) {
	return a.ofDevices.Test(c.ctx, c.by, t)
}

package transfer

import (
	"testing"

	"osteon/node/config"
)

func TestTheProxyOfTheEnvironmentIsUsedOnlyOnRequest(t *testing.T) {
	for _, asked := range []bool{false, true} {
		cfg := Config{Settings: &config.Config{UseHTTPProxy: asked}, Env: config.Env{}.Filled()}
		if used := cfg.proxy() != nil; used != asked {
			t.Errorf("use_http_proxy is %t, and the proxy's use is %t", asked, used)
		}
	}
}

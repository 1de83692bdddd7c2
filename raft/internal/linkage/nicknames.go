package linkage

import (
	"slices"
	"strings"
)

// nicknames lists frequent short forms that do not simply begin their name. A nickname fits its
// name, and no other nickname: Liz and Beth may be sisters.
var nicknames = func() map[string][]string {
	of := map[string][]string{}
	for entry := range strings.SplitSeq(`aleksandr sasha;alexander sasha sandy;andrew andy drew;andreas andi andy;anthony tony;
		antonio toni;barbara barbel babs;catherine kate cathy katie;charles charlie chuck;cornelis kees cees;daniel danny;
		david dave;deborah debbie;dmitry dima;dolores lola;dorothy dot dottie;edward ed eddie ted;ekaterina katya;
		elisabeth liesel;elizabeth liz beth betty lizzie;francisco paco pancho;frederick freddie;giuseppe beppe;
		henry hank;ivan vanya;james jim jimmy;jennifer jenny;johannes hans hannes;john johnny;jose pepe;
		josef sepp jupp;joseph joe;katarzyna kasia;katharina kathi katja;katherine kate kathy katie;lawrence larry;
		malgorzata gosia;manuel manolo;margaret peggy maggie meg;maria masha;michael mike mick;mikhail misha;
		natalia natasha;nicholas nick;nikolai kolya;patricia patty trish;rebecca becky;richard dick rick;
		robert bob bobby;stephen steve;steven steve;susan sue susie;susanne susi;tatiana tanya;thomas tom tommy;
		ursula uschi;vladimir volodya vova;wilhelm willi;willem wim;william bill billy`, ";") {
		list := strings.Fields(entry)
		of[plainly(list[0])] = append(of[plainly(list[0])], list[1:]...)
	}
	return of
}()

func isNickname(a, b string) bool {
	return slices.Contains(nicknames[plainly(a)], b) || slices.Contains(nicknames[plainly(b)], a)
}

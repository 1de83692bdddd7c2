package linkage_test

import (
	"strings"
	"unicode"
)

// A nameWord is one family name or one given name, with the ways to write it.
type nameWord struct {
	latin  string   // the usual spelling in Latin letters
	others []string // other spellings or transliterations
	shorts []string // short forms
	native string   // the spelling in the culture's own script, unless that is Latin
	kana   string   // the reading of a Japanese name
	keys   []string // all Latin forms, as plain lower-case letters
}

// parseNames reads a list of names, the most frequent first. Spaces separate the entries, and an
// underscore is a space inside a name. An entry is [native:[kana:]]Latin[/other...][~short...].
func parseNames(list string) []nameWord {
	var words []nameWord
	for _, entry := range strings.Fields(list) {
		var w nameWord
		scripts := strings.Split(strings.ReplaceAll(entry, "_", " "), ":")
		if len(scripts) > 1 {
			w.native = scripts[0]
		}
		if len(scripts) > 2 {
			w.kana = scripts[1]
		}
		forms := strings.Split(scripts[len(scripts)-1], "~")
		spellings := strings.Split(forms[0], "/")
		w.latin, w.others, w.shorts = spellings[0], spellings[1:], forms[1:]
		for _, s := range append(spellings, w.shorts...) {
			w.keys = append(w.keys, plainLetters(s))
		}
		words = append(words, w)
	}
	return words
}

// A nameCulture holds the names and the naming customs of one language.
type nameCulture struct {
	name    string
	weight  int // its share of the patients
	middles int // the percentage of people with a second given name

	family, female, male []nameWord

	// Names for twins, two entries for each pair. Those in alike are of one sex and at least two
	// edits apart. Those in rhymes differ in the first letter. In mixed, the girl comes first.
	alikeGirls, alikeBoys, rhymeGirls, rhymeBoys, mixed []nameWord

	marriage   bool     // wives often take the husband's family name
	juniors    bool     // JR and SR are in use
	ideographs bool     // the own script belongs in the second component group
	feminine   []string // pairs of endings: a man's family name, and then a woman's
}

var nameCultures = []*nameCulture{{
	name: "German", weight: 22, middles: 30, marriage: true, juniors: true,
	family: parseNames(`Müller Schmidt/Schmitt Schneider Fischer Weber Meyer/Meier/Maier Wagner
		Becker Schulz/Schultz Hoffmann/Hofmann Schäfer Koch Schröder Krüger Köhler Weiß König Groß
		Zimmermann Jäger Mücke Müller-Lüdenscheid Schulte-Döinghaus von_Bülow`),
	female: parseNames(`Maria Ursula~Uschi Anna Monika/Monica Petra Elisabeth/Elizabeth~Lisa Sabine
		Katharina/Catharina~Käthe Jördis Bärbel Sophie/Sofie Dörte Anne-Kathrin Eva-Lotte`),
	male: parseNames(`Peter Michael Thomas/Tomas Wolfgang Jürgen Klaus/Claus Stefan/Stephan Jörg
		Günter/Günther Maximilian~Max Björn Alexander~Alex Hans-Joachim Karl-Heinz/Carl-Heinz`),
	alikeGirls: parseNames(`Johanna Juliana Marlene Marianne Annika Annette Leonie Melanie`),
	alikeBoys:  parseNames(`Florian Fabian Jonas Jonathan Markus Martin Christian Christoph`),
	rhymeGirls: parseNames(`Mia Pia Lara Sara Hanni Nanni`),
	rhymeBoys:  parseNames(`Heiner Reiner`),
	mixed:      parseNames(`Paula Paul Martina Martin Christiane Christian Maria Mario`),
}, {
	name: "English", weight: 22, middles: 60, marriage: true, juniors: true,
	family: parseNames(`Smith/Smyth Jones Johnson Williams Brown/Browne Taylor Davies/Davis Miller
		Wilson Thompson/Thomson Clark/Clarke O'Brien McDonald/MacDonald Lee Wright O'Connor Hall
		Young Cunningham Lloyd-Hughes St._John Featherstonehaugh`),
	female: parseNames(`Mary Elizabeth/Elisabeth~Liz~Beth Jennifer~Jenny Susan~Sue Sarah/Sara
		Margaret~Maggie~Peggy Catherine/Katherine~Kate Patricia~Pat Ann/Anne Emily Olivia Grace
		Yvonne Zoë`),
	male: parseNames(`James~Jim John/Jon Robert~Bob~Rob Michael~Mike William~Bill~Will David~Dave
		Thomas~Tom Christopher~Chris Stephen/Steven~Steve Daniel~Dan Geoffrey/Jeffrey~Jeff Oliver
		Benjamin~Ben Sean/Shaun`),
	alikeGirls: parseNames(`Isabella Gabriella Madison Addison Ella Emma Kayla Kylie`),
	alikeBoys:  parseNames(`Ethan Nathan Jacob Jason Brandon Landon Elijah Elias`),
	rhymeGirls: parseNames(`Molly Holly Hailey Bailey Millie Billie`),
	rhymeBoys:  parseNames(`Jayden Hayden Ronald Donald Harry Larry`),
	mixed:      parseNames(`Olivia Oliver Alexandra Alexander Danielle Daniel Frances Francis`),
}, {
	name: "Spanish", weight: 10, middles: 40, juniors: true,
	family: parseNames(`García Rodríguez González/Gonzales Fernández López Martínez Sánchez Pérez
		Gómez Jiménez/Giménez Hernández Ruiz Díaz Muñoz Álvarez Núñez de_la_Cruz del_Río`),
	female: parseNames(`María Carmen Ana Isabel Dolores~Lola Lucía Pilar Inés Sofía
		Concepción~Concha Elena/Helena`),
	male: parseNames(`José~Pepe Antonio Manuel Francisco~Paco Juan Javier/Xavier Luis Jesús Carlos
		Ángel Andrés`),
	alikeGirls: parseNames(`Mariana Marcela Valeria Valentina`),
	alikeBoys:  parseNames(`Alberto Roberto Ricardo Eduardo`),
	rhymeGirls: parseNames(`Paula Laura`),
	mixed:      parseNames(`Antonia Antonio Daniela Daniel Francisca Francisco`),
}, {
	name: "French", weight: 6, middles: 35, marriage: true,
	family: parseNames(`Martin Bernard Dubois Thomas Robert Petit Durand/Durant Lefèvre/Lefebvre
		Moreau François Mercier Le_Goff D'Amboise Lemaître Lebœuf`),
	female: parseNames(`Marie Nathalie/Natalie Françoise Isabelle Hélène Chloé Cécile Anaïs
		Anne-Sophie`),
	male: parseNames(`Jean Michel Philippe André François René Jérôme Benoît Mathieu/Matthieu
		Louis-Marie`),
	alikeGirls: parseNames(`Amélie Aurélie Pauline Justine`),
	alikeBoys:  parseNames(`Julien Lucien Romain Germain`),
	rhymeGirls: parseNames(`Marine Karine`),
	mixed:      parseNames(`Michèle Michel Renée René Louise Louis`),
}, {
	name: "Dutch", weight: 4, middles: 45, marriage: true,
	family: parseNames(`de_Jong Jansen/Janssen de_Vries van_den_Berg van_Dijk/van_Dyk Bakker Visser
		Meijer/Meyer van_der_Meer van_Leeuwen ter_Horst van_'t_Hof`),
	female:     parseNames(`Johanna~Hanneke Maria Cornelia~Corrie Wilhelmina~Wil Sanne Marijke`),
	male:       parseNames(`Johannes~Jan Cornelis~Kees Hendrik~Henk Willem~Wim Pieter~Piet Daniël`),
	alikeGirls: parseNames(`Marieke Janneke`),
	rhymeBoys:  parseNames(`Tim Wim`),
}, {
	name: "Polish", weight: 5, middles: 30, marriage: true,
	feminine: []string{"ski", "ska", "cki", "cka"},
	family: parseNames(`Nowak Kowalski Wiśniewski Wójcik Kowalczyk Kamiński Zieliński Szymański
		Woźniak Dąbrowski Kozłowski Król`),
	female:    parseNames(`Anna Maria Katarzyna~Kasia Małgorzata~Gosia Agnieszka Elżbieta Grażyna`),
	male:      parseNames(`Piotr Krzysztof Andrzej Tomasz~Tomek Paweł Michał Łukasz Grzegorz`),
	alikeBoys: parseNames(`Mirosław Jarosław`),
	rhymeBoys: parseNames(`Mariusz Dariusz`),
	mixed:     parseNames(`Stanisława Stanisław`),
}, {
	name: "Turkish", weight: 6, middles: 15, marriage: true,
	family: parseNames(`Yılmaz Kaya Demir Şahin Çelik Yıldız Yıldırım Öztürk Aydın Özdemir Doğan
		Kılıç`),
	female:     parseNames(`Fatma Ayşe Emine Hatice Zeynep Elif Özlem Gül İrem`),
	male:       parseNames(`Mehmet/Mehmed Mustafa Ahmet/Ahmed Ali Hüseyin İbrahim Ömer Çağrı`),
	alikeGirls: parseNames(`Aysel Aynur`),
	alikeBoys:  parseNames(`Erkan Serhan`),
	rhymeBoys:  parseNames(`Taner Caner`),
	mixed:      parseNames(`Emine Emin`),
}, {
	name: "Russian", weight: 5, marriage: true,
	feminine: []string{"ов", "ова", "ев", "ева", "ёв", "ёва", "ин", "ина", "кий", "кая",
		"ov", "ova", "ev", "eva", "ow", "owa", "ew", "ewa", "in", "ina",
		"ky", "kaya", "kij", "kaja"},
	family: parseNames(`Иванов:Ivanov/Iwanow Смирнов:Smirnov/Smirnow Кузнецов:Kuznetsov/Kusnezow
		Попов:Popov/Popow Васильев:Vasilyev/Vasiliev/Wassiljew Михайлов:Mikhailov/Michailow
		Фёдоров:Fyodorov/Fedorov Жуков:Zhukov/Schukow Шевченко:Shevchenko/Schewtschenko
		Щукин:Shchukin/Schtschukin Чайковский:Tchaikovsky/Chaykovsky/Čajkovskij`),
	female: parseNames(`Елена:Elena/Yelena/Jelena Татьяна:Tatyana/Tatiana/Tatjana Ольга:Olga
		Наталья:Natalya/Natalia Ирина:Irina Юлия:Yulia/Iuliia/Julia Ксения:Ksenia/Xenia`),
	male: parseNames(`Александр:Aleksandr/Alexander~Sasha Сергей:Sergey/Sergei/Sergej
		Дмитрий:Dmitry/Dmitrii/Dmitrij Андрей:Andrey/Andrei Юрий:Yuri/Iurii/Jurij
		Михаил:Mikhail/Michail Евгений:Evgeny/Yevgeniy/Jewgeni`),
	alikeGirls: parseNames(`Полина:Polina Галина:Galina`),
	rhymeGirls: parseNames(`Марина:Marina Карина:Karina`),
	mixed:      parseNames(`Александра:Aleksandra Александр:Aleksandr`),
}, {
	name: "Greek", weight: 3,
	feminine: []string{"όπουλος", "οπούλου", "ος", "ου", "ης", "η", "άς", "ά",
		"os", "ou", "is", "i", "as", "a"},
	family: parseNames(`Παπαδόπουλος:Papadopoulos Παππάς:Pappas Γεωργίου:Georgiou/Yeoryiou
		Οικονόμου:Oikonomou/Economou Βλάχος:Vlachos/Vlahos Χατζηδάκης:Chatzidakis/Hatzidakis
		Καραγιάννης:Karagiannis/Karayannis Μπακογιάννης:Bakogiannis/Mpakogiannis`),
	female: parseNames(`Μαρία:Maria Ελένη:Eleni Αικατερίνη:Aikaterini/Ekaterini~Katerina
		Βασιλική:Vasiliki/Vassiliki Σοφία:Sofia/Sophia Ευαγγελία:Evangelia/Evaggelia`),
	male: parseNames(`Γεώργιος:Georgios~Giorgos Ιωάννης:Ioannis~Yannis Δημήτριος:Dimitrios/Demetrios
		Κωνσταντίνος:Konstantinos/Constantinos~Kostas Νικόλαος:Nikolaos~Nikos
		Χρήστος:Christos/Hristos`),
	mixed: parseNames(`Γεωργία:Georgia Γεώργιος:Georgios`),
}, {
	name: "Chinese", weight: 5, ideographs: true,
	family: parseNames(`王:Wang/Wong 李:Li/Lee 张:Zhang/Chang 刘:Liu 陈:Chen/Chan 杨:Yang 黄:Huang
		赵:Zhao/Chao 吴:Wu 周:Zhou/Chou 徐:Xu/Hsu 胡:Hu 林:Lin 吕:Lü/Lv/Lyu 唐:Tang 欧阳:Ouyang`),
	female: parseNames(`静:Jing 英:Ying 芳:Fang 丽:Li 敏:Min 娜:Na 燕:Yan 玲:Ling 婷:Ting
		秀英:Xiuying/Xiu_Ying 桂兰:Guilan/Gui-Lan 晓梅:Xiaomei/Xiao_Mei`),
	male: parseNames(`伟:Wei 磊:Lei 强:Qiang 军:Jun 勇:Yong 涛:Tao 明:Ming 平:Ping 浩:Hao
		建国:Jianguo/Jian_Guo 志强:Zhiqiang/Zhi-Qiang 晓东:Xiaodong/Xiao_Dong`),
	alikeGirls: parseNames(`子涵:Zihan 子萱:Zixuan 晓红:Xiaohong 晓燕:Xiaoyan`),
	alikeBoys:  parseNames(`浩然:Haoran 浩宇:Haoyu 建华:Jianhua 建军:Jianjun`),
}, {
	name: "Japanese", weight: 3, marriage: true, ideographs: true,
	family: parseNames(`佐藤:サトウ:Sato/Satou/Satoh/Satō 鈴木:スズキ:Suzuki 高橋:タカハシ:Takahashi/Takahasi
		田中:タナカ:Tanaka 伊藤:イトウ:Ito/Itou/Itoh 渡辺:ワタナベ:Watanabe 山田:ヤマダ:Yamada
		加藤:カトウ:Kato/Katoh 大野:オオノ:Ono/Ohno/Oono 松本:マツモト:Matsumoto/Matumoto`),
	female: parseNames(`陽子:ヨウコ:Yoko/Youko 恵子:ケイコ:Keiko 幸子:サチコ:Sachiko/Satiko 美咲:ミサキ:Misaki
		花子:ハナコ:Hanako 直美:ナオミ:Naomi`),
	male: parseNames(`博:ヒロシ:Hiroshi/Hirosi 誠:マコト:Makoto 太郎:タロウ:Taro/Tarou 健一:ケンイチ:Kenichi/Ken'ichi
		翔太:ショウタ:Shota/Shouta 大輔:ダイスケ:Daisuke`),
	alikeGirls: parseNames(`美穂:ミホ:Miho 美紀:ミキ:Miki`),
	alikeBoys:  parseNames(`一郎:イチロウ:Ichiro 二郎:ジロウ:Jiro`),
	rhymeGirls: parseNames(`真奈:マナ:Mana 佳奈:カナ:Kana`),
}, {
	name: "Korean", weight: 3, ideographs: true,
	family: parseNames(`김:Kim/Gim 이:Lee/Yi/Rhee 박:Park/Bak/Pak 최:Choi/Choe 정:Jung/Jeong/Chung
		강:Kang/Gang 조:Cho/Jo 윤:Yoon/Yun 장:Jang/Chang 임:Lim/Im`),
	female: parseNames(`영숙:Young-sook/Yeong-suk 지은:Ji-eun 미경:Mi-kyung/Mi-gyeong 서연:Seo-yeon
		은주:Eun-ju/Eun-joo 수진:Su-jin/Soo-jin`),
	male: parseNames(`영수:Young-soo/Yeong-su 민준:Min-jun/Min-joon 성호:Sung-ho/Seong-ho
		지훈:Ji-hoon/Ji-hun 동현:Dong-hyun/Dong-hyeon 길동:Gil-dong/Kil-dong`),
	alikeGirls: parseNames(`지민:Ji-min 지원:Ji-won`),
	alikeBoys:  parseNames(`민호:Min-ho 민수:Min-su`),
}, {
	name: "Vietnamese", weight: 3,
	family: parseNames(`Nguyễn Trần Lê Phạm Hoàng Phan Vũ Đặng Bùi Đỗ`),
	female: parseNames(`Hương Lan Hoa Mai Thủy Linh Ngọc Hà`),
	male:   parseNames(`Hùng Dũng Minh Tuấn Đức Sơn Long Nam`),
}, {
	name: "Arabic", weight: 5,
	family: parseNames(`حداد:Haddad/Hadad حسن:Hassan/Hasan المصري:Al-Masri/El-Masry
		خليل:Khalil/Chalil
		الخطيب:Al-Khatib/El_Khatib عبد_الله:Abdullah/Abdallah منصور:Mansour/Mansur صالح:Saleh/Salih
		عبد_الرحمن:Abdulrahman/Abdel_Rahman`),
	female: parseNames(`فاطمة:Fatima/Fatma مريم:Maryam/Mariam عائشة:Aisha/Aicha ليلى:Layla/Leila
		نور:Nour/Noor زينب:Zainab/Zeinab`),
	male: parseNames(`محمد:Mohammed/Muhammad/Mohamed أحمد:Ahmed/Ahmad علي:Ali يوسف:Youssef/Yusuf
		عمر:Omar/Umar خالد:Khaled/Khalid إبراهيم:Ibrahim`),
	alikeBoys:  parseNames(`حسن:Hassan حسين:Hussein`),
	rhymeGirls: parseNames(`رنا:Rana سنا:Sana`),
	mixed:      parseNames(`سميرة:Samira سمير:Samir`),
}}

var (
	// The daughter's form follows the son's.
	russianPatronymics = parseNames(`Иванович:Ivanovich Ивановна:Ivanovna Сергеевич:Sergeyevich
		Сергеевна:Sergeyevna Петрович:Petrovich Петровна:Petrovna Николаевич:Nikolayevich
		Николаевна:Nikolayevna`)
	vietnameseMiddles = parseNames(`Văn Thị`)

	familyParticles = []string{"van den ", "van der ", "van 't ", "van ", "von ", "de la ", "del ",
		"de ", "ter ", "Al-"}

	aliasCodeWords = strings.Fields(`ALFA BRAVO DELTA ECHO FOXTROT GOLF HOTEL KILO LIMA NOVEMBER
		QUEBEC SIERRA TANGO UNIFORM WHISKEY YANKEE ZULU`)
)

// accentDropper writes a name as a device does that knows only ASCII, or only unaccented Greek.
var accentDropper = letterReplacer(`àáâãäąăặấầạ:a çćč:c đ:d èéêëęễ:e ğ:g íîïıị:i ł:l ñń:n
	óôöōơọỗ:o śş:s ùúüũưứủ:u źż:z ß:ss œ:oe ά:α έ:ε ή:η ί:ι ό:ο ύ:υ ώ:ω ё:е`, "İ", "I")

// accentExpander writes umlauts as German passports do.
var accentExpander = letterReplacer(`ä:ae ö:oe ü:ue ß:ss œ:oe`)

// capitalsFixer finishes what strings.ToUpper leaves: capitals have no ß and no Greek accents.
var capitalsFixer = strings.NewReplacer("ß", "SS", "Ά", "Α", "Έ", "Ε", "Ή", "Η", "Ί", "Ι", "Ό", "Ο",
	"Ύ", "Υ", "Ώ", "Ω")

// letterReplacer reads entries of the form letters:replacement, and adds the capitals.
func letterReplacer(table string, more ...string) *strings.Replacer {
	for _, entry := range strings.Fields(table) {
		letters, to, _ := strings.Cut(entry, ":")
		for _, r := range letters {
			more = append(more, string(r), to)
			if upper := unicode.ToUpper(r); upper != r && upper > unicode.MaxASCII {
				first := []rune(to)
				first[0] = unicode.ToUpper(first[0])
				more = append(more, string(upper), string(first))
			}
		}
	}
	return strings.NewReplacer(more...)
}

// plainLetters reduces a name to its letters, in lower case and without accents.
func plainLetters(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsLetter(r) {
			return -1
		}
		return unicode.ToLower(r)
	}, accentDropper.Replace(s))
}

// listedGivenNames has every given name of the lists, as plain letters.
var listedGivenNames = func() map[string]bool {
	listed := map[string]bool{}
	for _, c := range nameCultures {
		for _, list := range [][]nameWord{c.female, c.male, c.alikeGirls, c.alikeBoys, c.rhymeGirls,
			c.rhymeBoys, c.mixed} {
			for _, w := range list {
				listed[plainLetters(w.native)] = true
				for _, key := range w.keys {
					listed[key] = true
				}
			}
		}
	}
	return listed
}()

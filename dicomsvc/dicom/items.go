package dicom

// ItemsOf returns the items of a sequence, or nil if d has no such element.
func ItemsOf(d *Dataset, tag Tag) []*Dataset {
	if el := d.Get(tag); el != nil {
		return el.Items
	}
	return nil
}

// ItemWith returns a data set built from pairs of a Tag and its string value.
func ItemWith(pairs ...any) *Dataset {
	d := new(Dataset)
	for i := 0; i < len(pairs); i += 2 {
		d.SetStrings(pairs[i].(Tag), pairs[i+1].(string))
	}
	return d
}

// AddItem adds an item, of plain ASCII, to a sequence.
func AddItem(d *Dataset, tag Tag, item *Dataset) {
	if el := d.Get(tag); el != nil {
		el.Items = append(el.Items, item)
		return
	}
	SetItems(d, tag, item)
}

// SetItems sets a sequence to the given items.
func SetItems(d *Dataset, tag Tag, items ...*Dataset) {
	d.Set(Element{Tag: tag, VR: SQ, Items: items})
}

// NameCharset sets Specific Character Set to charset, unless d names one or charset is empty.
func NameCharset(d *Dataset, charset string) {
	if own := d.Get(SpecificCharacterSet); charset != "" && (own == nil || trimString(string(own.Value)) == "") {
		d.Set(Element{Tag: SpecificCharacterSet, VR: CS, Value: []byte(charset)})
	}
}

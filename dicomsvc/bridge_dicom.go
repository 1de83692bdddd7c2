package dicomsvc

import "osteon/dicomsvc/dicom"

var addItem = dicom.AddItem
var itemWith = dicom.ItemWith
var itemsOf = dicom.ItemsOf
var leanLimits = dicom.LeanLimits
var nameCharset = dicom.NameCharset
var returnScanner = dicom.ReturnScanner
var setItems = dicom.SetItems
var takeScanner = dicom.TakeScanner
var uidFor = dicom.DeriveUID

package dicomsvc

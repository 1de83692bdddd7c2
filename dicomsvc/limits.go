package dicomsvc

const ()

//go:build !purego

#include "textflag.h"

// The constants of transform8, and what the first coefficient is above that of values from -128 on.
DATA factors<>+0(SB)/4, $0.541196100
DATA factors<>+4(SB)/4, $0.707106781
DATA factors<>+8(SB)/4, $0.382683433
DATA factors<>+12(SB)/4, $1.306562965
DATA factors<>+16(SB)/4, $8192.0
GLOBL factors<>(SB), RODATA|NOPTR, $20

#define C2 factors<>+0(SB)
#define C4 factors<>+4(SB)
#define C6 factors<>+8(SB)
#define C8 factors<>+12(SB)
#define LEVEL factors<>+16(SB)

// ROW loads the 8 pixels at SI, which goes on to the next row.
#define ROW(y) \
	VPMOVZXBD (SI), y \
	VCVTDQ2PS y, y    \
	ADDQ      DX, SI

// INTERLEAVE transposes the two squares of 4 x 4 in a to d, with t to w for scratch.
#define INTERLEAVE(a, b, c, d, t, u, v, w) \
	VUNPCKLPS b, a, t        \
	VUNPCKHPS b, a, u        \
	VUNPCKLPS d, c, v        \
	VUNPCKHPS d, c, w        \
	VSHUFPS   $0x44, v, t, a \
	VSHUFPS   $0xEE, v, t, b \
	VSHUFPS   $0x44, w, u, c \
	VSHUFPS   $0xEE, w, u, d

// TRANSPOSE turns the rows Y0 to Y7 into the columns Y8 to Y15.
#define TRANSPOSE \
	INTERLEAVE(Y0, Y1, Y2, Y3, Y8, Y9, Y10, Y11)   \
	INTERLEAVE(Y4, Y5, Y6, Y7, Y12, Y13, Y14, Y15) \
	VPERM2F128 $0x20, Y4, Y0, Y8                   \
	VPERM2F128 $0x20, Y5, Y1, Y9                   \
	VPERM2F128 $0x20, Y6, Y2, Y10                  \
	VPERM2F128 $0x20, Y7, Y3, Y11                  \
	VPERM2F128 $0x31, Y4, Y0, Y12                  \
	VPERM2F128 $0x31, Y5, Y1, Y13                  \
	VPERM2F128 $0x31, Y6, Y2, Y14                  \
	VPERM2F128 $0x31, Y7, Y3, Y15

// PAIR is sum, difference = a+b, a-b. sum is neither a nor b.
#define PAIR(sum, difference, a, b) \
	VADDPS b, a, sum \
	VSUBPS b, a, difference

// TIMES multiplies y by a constant, with Y11 for scratch.
#define TIMES(y, factor) \
	VBROADCASTSS factor, Y11 \
	VMULPS       Y11, y, y

// EVEN and ODD are transform8 from a to h in Y8 to Y15 into Y0 to Y7. EVEN leaves e to h for ODD.
#define EVEN \
	PAIR(Y0, Y15, Y8, Y15)  \
	PAIR(Y1, Y14, Y9, Y14)  \
	PAIR(Y2, Y13, Y10, Y13) \
	PAIR(Y3, Y12, Y11, Y12) \
	PAIR(Y8, Y3, Y0, Y3)    \
	PAIR(Y9, Y10, Y1, Y2)   \
	PAIR(Y0, Y4, Y8, Y9)    \
	VADDPS Y3, Y10, Y10     \
	TIMES(Y10, C4)          \
	PAIR(Y2, Y6, Y3, Y10)

#define ODD \
	VADDPS Y13, Y12, Y12    \
	VADDPS Y14, Y13, Y13    \
	VADDPS Y15, Y14, Y14    \
	VSUBPS Y14, Y12, Y8     \
	TIMES(Y8, C6)           \
	TIMES(Y12, C2)          \
	TIMES(Y13, C4)          \
	TIMES(Y14, C8)          \
	VADDPS Y8, Y12, Y12     \
	VADDPS Y8, Y14, Y14     \
	PAIR(Y9, Y10, Y15, Y13) \
	PAIR(Y1, Y7, Y9, Y14)   \
	PAIR(Y5, Y3, Y10, Y12)

// QUANTIZE stores rows n and n+1, which are in a and b, and leaves a word of ones in a for each zero among them. Y15 is zero.
#define QUANTIZE(n, a, b) \
	VMULPS    (32*n)(BX), a, a    \
	VMULPS    (32*n+32)(BX), b, b \
	VCVTPS2DQ a, a                \
	VCVTPS2DQ b, b                \
	VPACKSSDW b, a, a             \
	VPERMQ    $0xD8, a, a         \
	VMOVDQU   a, (16*n)(DI)       \
	VPCMPEQW  Y15, a, a

// ZEROS gathers one bit for each word of a and b in r.
#define ZEROS(r, a, b) \
	VPACKSSWB b, a, a     \
	VPERMQ    $0xD8, a, a \
	VPMOVMSKB a, r

// func quantizeVectors(to *[64]int16, pix *uint8, stride int, scale *[64]float32) (present uint64)
TEXT ·quantizeVectors(SB), NOSPLIT, $0-40
	MOVQ to+0(FP), DI
	MOVQ pix+8(FP), SI
	MOVQ stride+16(FP), DX
	MOVQ scale+24(FP), BX

	ROW(Y0)
	ROW(Y1)
	ROW(Y2)
	ROW(Y3)
	ROW(Y4)
	ROW(Y5)
	ROW(Y6)
	ROW(Y7)

	TRANSPOSE
	EVEN
	ODD
	TRANSPOSE
	EVEN
	ODD
	VMOVSS LEVEL, X8
	VSUBPS Y8, Y0, Y0

	VPXOR Y15, Y15, Y15
	QUANTIZE(0, Y0, Y1)
	QUANTIZE(2, Y2, Y3)
	QUANTIZE(4, Y4, Y5)
	QUANTIZE(6, Y6, Y7)
	ZEROS(AX, Y0, Y2)
	ZEROS(CX, Y4, Y6)
	VZEROUPPER

	SHLQ $32, CX
	ORQ  CX, AX
	NOTQ AX
	MOVQ AX, present+32(FP)
	RET

//go:build !purego

#include "go_asm.h"
#include "textflag.h"

// DI is the scan, SI the sample, R8 the distance to the row above, R9 three times that, R10 the coder
// and R14 the sample's level. R15 is what the two samples to the left add to the level.
#define BEGIN \
	MOVQ s+0(FP), DI \
	MOVQ scan_pix(DI), SI \
	MOVQ scan_at(DI), AX \
	LEAQ (SI)(AX*2), SI \
	MOVQ scan_up(DI), R8 \
	ADDQ R8, R8 \
	LEAQ (R8)(R8*2), R9 \
	MOVQ scan_coder(DI), R10 \
	MOVQ scan_levels(DI), R14 \
	ADDQ $(2*const_levelMargin), R14 \
	XORL R15, R15 \
	MOVQ scan_width(DI), AX \
	LEAQ (SI)(AX*2), AX \
	MOVQ AX, end-8(SP)

// PREDICT is scan.predict. It leaves the table in AX and the prediction in CX.
#define PREDICT \
	MOVWLZX (R14), AX \
	MOVWLSX -2(SI), CX \
	MOVWLSX -4(SI), DX \
	MOVWLSX (SI)(R8*1), BX \
	MOVL    CX, BP \
	XORL    BX, BP \
	XORL    DX, BX \
	ORL     BP, BX \
	MOVL    AX, BP \
	ANDL    $const_uneven, BP \
	ORL     BP, BX \
	JZ      flat \
	ANDL    $(const_uneven-1), AX \
	ADDQ    R10, AX \
	MOVBLZX coder_tableOf(AX)(R15*1), AX \
	MOVL    AX, BX \
	SHLL    $7, BX \
	LEAQ    coder_sets(R10)(BX*1), BX \
	VMOVDQU -6(SI)(R8*1), X0 \
	VINSERTI128 $1, -6(SI)(R8*2), Y0, Y0 \
	VPMADDWD (BX), Y0, Y0 \
	VMOVDQU -6(SI)(R9*1), X1 \
	VPMADDWD 32(BX), X1, X1 \
	MOVQ    scan_before(DI), BP \
	TESTQ   BP, BP \
	JZ      add \
	LEAQ    (SI)(BP*2), BP \
	VMOVDQU -6(BP)(R8*1), X2 \
	VINSERTI128 $1, -6(BP), Y2, Y2 \
	VPMADDWD 48(BX), Y2, Y2 \
	VPADDD  Y2, Y0, Y0 \
add: \
	VEXTRACTI128 $1, Y0, X2 \
	VPADDD  X1, X0, X0 \
	VPADDD  X2, X0, X0 \
	VPSHUFD $0x4e, X0, X1 \
	VPADDD  X1, X0, X0 \
	VPSHUFD $0xb1, X0, X1 \
	VPADDD  X1, X0, X0 \
	IMULL   wideWeights_left(BX), CX \
	IMULL   (wideWeights_left+4)(BX), DX \
	MOVWLSX -6(SI), BP \
	IMULL   (wideWeights_left+8)(BX), BP \
	LEAL    (const_one/2)(DX)(BP*1), DX \
	VMOVD   X0, BP \
	ADDL    BP, DX \
	ADDL    DX, CX \
	MOVL    scan_predictionHigh(DI), DX \
	CMPL    CX, DX \
	CMOVLGT DX, CX \
	MOVL    $const_predictionLow, DX \
	CMPL    CX, DX \
	CMOVLLT DX, CX \
predicted:

// FLAT is the rest of PREDICT.
#define FLAT \
flat: \
	ADDQ    R10, AX \
	MOVBLZX (coder_tableOf+const_levels)(AX)(R15*1), AX \
	SHLL    $const_fractionBits, CX \
	ADDL    $(const_one/2), CX \
	JMP     predicted

// MAGNITUDE notes the magnitude in AX. It uses DX.
#define MAGNITUDE \
	MOVWLZX -2(R14), DX \
	MOVW    AX, (R14) \
	ADDL    AX, DX \
	LEAL    (AX)(DX*2), R15

#define NEXT \
	ADDQ $2, SI \
	ADDQ $2, R14 \
	CMPQ SI, end-8(SP) \
	JB   sample

TEXT ·prepareVector(SB), NOSPLIT, $8-8
	BEGIN
	MOVQ     scan_above(DI), BX
	MOVQ     scan_before(DI), BP
	VPCMPEQW Y7, Y7, Y7
	VPSLLW   $15, Y7, Y7

sixteen:
	VMOVDQU  4(BX), Y0
	VPADDW   2(BX), Y0, Y1
	VPADDW   6(BX), Y1, Y1
	VPADDW   (R14), Y1, Y1
	VPADDW   Y1, Y1, Y1
	VPADDW   Y1, Y0, Y0
	VPADDW   (BX), Y0, Y0
	VPADDW   8(BX), Y0, Y0
	VMOVDQU  (SI)(R8*1), Y1
	VPCMPEQW -2(SI)(R8*1), Y1, Y2
	VPCMPEQW 2(SI)(R8*1), Y1, Y1
	VPAND    Y2, Y1, Y1
	TESTQ    BP, BP
	JZ       store
	LEAQ     (SI)(BP*2), AX
	VMOVDQU  (AX), Y2
	VPCMPEQW (AX)(R8*1), Y2, Y2
	VPAND    Y2, Y1, Y1

store:
	VPANDN  Y7, Y1, Y1
	VPOR    Y1, Y0, Y0
	VMOVDQU Y0, (R14)
	ADDQ    $32, SI
	ADDQ    $32, R14
	ADDQ    $32, BX
	CMPQ    SI, end-8(SP)
	JB      sixteen
	VZEROUPPER
	RET

// R11 is the token.
TEXT ·analyseVector(SB), NOSPLIT, $8-8
	BEGIN
	MOVQ scan_tokens(DI), R11
	MOVL $(const_magnitudeMax+1), R12

sample:
	PREDICT
	MOVW    AX, 2(R11)
	MOVL    CX, DX
	SHLL    $(32-const_fractionBits), DX
	SARL    $31, DX
	SARL    $const_fractionBits, CX
	MOVWLZX (SI), AX
	SUBL    CX, AX
	XORL    DX, AX
	SUBL    DX, AX
	MOVWLSX AX, AX
	LEAL    (AX)(AX*1), DX
	SARL    $31, AX
	XORL    DX, AX
	MOVW    AX, (R11)
	CMPL    AX, R12
	CMOVLHI R12, AX
	MOVWLZX coder_magnitudes(R10)(AX*2), AX
	MAGNITUDE
	ADDQ    $4, R11
	NEXT
	VZEROUPPER
	RET
	FLAT

// R11 is the state, R12 points to the next word, and R13 is the position of the plain bits.
TEXT ·decodeVector(SB), NOSPLIT, $8-8
	BEGIN
	MOVQ scan_state(DI), R11
	MOVQ scan_stream(DI), R12
	ADDQ scan_word(DI), R12
	MOVQ scan_bit(DI), R13

sample:
	PREDICT

	// The symbol goes to BX.
	MOVL    R11, DX
	ANDL    $(const_scale-1), DX
	MOVQ    coder_slots(R10), BP
	ADDQ    DX, BP
	MOVL    AX, BX
	SHLL    $const_scaleBits, BX
	MOVBLZX (BP)(BX*1), BX
	SHLL    $8, AX
	ADDQ    R10, AX
	MOVWLZX (coder_spans+span_frequency)(AX)(BX*4), BP
	MOVWLZX (coder_spans+span_start)(AX)(BX*4), AX
	SHRQ    $const_scaleBits, R11
	IMULQ   BP, R11
	SUBL    AX, DX
	ADDQ    DX, R11
	MOVL    (R12), AX
	MOVQ    R11, DX
	SHLQ    $32, DX
	ORQ     AX, DX
	LEAQ    4(R12), AX
	CMPQ    R11, $(const_stateLow-1)
	CMOVQLS DX, R11
	CMOVQLS AX, R12

	MOVWLZX (coder_meanings+meaning_magnitude)(R10)(BX*8), AX
	MAGNITUDE

	// The code goes to AX.
	MOVQ    R13, AX
	SHRQ    $3, AX
	ADDQ    scan_stream(DI), AX
	MOVL    R13, DX
	ANDL    $7, DX
	SHRXL   DX, (AX), AX
	MOVWLZX (coder_meanings+meaning_plain)(R10)(BX*8), DX
	BZHIL   DX, AX, AX
	ADDQ    DX, R13
	ADDL    (coder_meanings+meaning_base)(R10)(BX*8), AX

	MOVL CX, DX
	SHRL $(const_fractionBits-1), DX
	XORL AX, DX
	ANDL $1, DX
	NEGL DX
	INCL AX
	SHRL $1, AX
	XORL DX, AX
	SUBL DX, AX
	SARL $const_fractionBits, CX
	ADDL AX, CX
	MOVW CX, (SI)
	NEXT
	MOVQ R11, scan_state(DI)
	SUBQ scan_stream(DI), R12
	MOVQ R12, scan_word(DI)
	MOVQ R13, scan_bit(DI)
	VZEROUPPER
	RET
	FLAT

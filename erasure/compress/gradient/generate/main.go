// Command generate writes the AVX2 kernels of package gradient. It is a module of its own, so that
// Osteon does not depend on avo. Run "go generate" in the parent directory after a change.
//
// The kernels take their constants from the tables in vector_amd64.go, which explains each row.
package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/attr"
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

const widthShift = 9 // a widthTable has 1<<widthShift bytes

// Offsets in a widthTable.
const (
	joinWords = 32 * iota
	raiseDwords
	lowerQwords
	placeHigh
	firstByte
	nextBytes
	align
	mask16
	mask8
)

// Offsets in a strideTable.
const (
	shiftLeft   = 0
	carry       = 4 * 32
	carryAcross = 5 * 32
)

const window = 80 // as in package gradient

type vector = reg.VecVirtual

func main() {
	build.ConstraintExpr("!purego")
	swapTable := build.GLOBL("swapBytes", attr.RODATA|attr.NOPTR)
	build.DATA(0, operand.U64(0x0607040502030001))
	build.DATA(8, operand.U64(0x0e0f0c0d0a0b0809))
	for _, k := range []kernel{
		{name: "8", size: 1},
		{name: "16LE", size: 2},
		{name: "16BE", size: 2, swap: true, swapTable: swapTable},
	} {
		k.encode()
		k.decode()
	}
	build.Generate()
}

// A kernel generates the functions for one kind of sample.
type kernel struct {
	name      string
	size      int         // bytes of a sample
	swap      bool        // samples are big endian
	swapTable operand.Mem // the shuffle that swaps the bytes of each word

	// Registers of the function that is being generated.
	pixels, above, aboveStep, packed, widths, blocks, done, tables reg.Register
	zero, swapBytes                                                vector
}

func at(base reg.Register, offset int) operand.Mem { return operand.Mem{Base: base, Disp: offset} }

func indexed(base, index reg.Register) operand.Mem {
	return operand.Mem{Base: base, Index: index, Scale: 1}
}

func param(name string) reg.Register { return build.Load(build.Param(name), build.GP64()) }

// begin declares a function and loads the parameters that both directions have.
func (k *kernel) begin(verb, more string) {
	build.TEXT(verb+k.name, attr.NOSPLIT,
		"func(pixels, above *byte, aboveStep int, widths, packed []byte, tables *byte, "+more)
	k.pixels, k.above, k.aboveStep, k.tables = param("pixels"), param("above"), param("aboveStep"), param("tables")
	k.widths = build.Load(build.Param("widths").Base(), build.GP64())
	k.blocks = build.Load(build.Param("widths").Len(), build.GP64())
	k.packed = build.Load(build.Param("packed").Base(), build.GP64())
	k.done = build.GP64()
	build.XORQ(k.done, k.done)
	k.zero = build.YMM()
	build.VPXOR(k.zero, k.zero, k.zero)
	if k.swap {
		k.swapBytes = build.YMM()
		build.VBROADCASTI128(k.swapTable, k.swapBytes)
	}
}

// next advances to the next block.
func (k *kernel) next() {
	build.ADDQ(operand.U8(32*k.size), k.pixels)
	build.ADDQ(k.aboveStep, k.above)
	build.INCQ(k.done)
	build.JMP(operand.LabelRef("block"))
}

// end returns the number of packed bytes that the function has passed.
func (k *kernel) end() {
	build.Label("end")
	build.SUBQ(build.Load(build.Param("packed").Base(), build.GP64()), k.packed)
	build.Store(k.packed, build.Return("used"))
	build.VZEROUPPER()
	build.RET()
}

// add and subtract work on samples, and leave the result in the last operand.
func (k *kernel) add(x operand.Op, to vector) {
	if k.size == 1 {
		build.VPADDB(x, to, to)
	} else {
		build.VPADDW(x, to, to)
	}
}

func (k *kernel) subtract(x operand.Op, from vector) {
	if k.size == 1 {
		build.VPSUBB(x, from, from)
	} else {
		build.VPSUBW(x, from, from)
	}
}

// load loads 32 bytes of samples in the processor's byte order.
func (k *kernel) load(m operand.Mem) vector {
	v := build.YMM()
	build.VMOVDQU(m, v)
	if k.swap {
		build.VPSHUFB(k.swapBytes, v, v)
	}
	return v
}

// source is load for samples that the next instruction can take from memory.
func (k *kernel) source(m operand.Mem) operand.Op {
	if k.swap {
		return k.load(m)
	}
	return m
}

// table returns the address of the widthTable of a width.
func (k *kernel) table(width reg.GPVirtual) reg.Register {
	t := build.GP64()
	build.MOVL(width.As32(), t.As32())
	build.SHLL(operand.U8(widthShift), t.As32())
	build.ADDQ(k.tables, t)
	return t
}

func (k kernel) encode() {
	k.begin("encode", "toLeft int) (used int)")
	toLeft := param("toLeft")
	ones := build.YMM()
	build.VPCMPEQB(ones, ones, ones)

	residuals := func(offset int) vector {
		build.Comment("Subtract the prediction and zigzag the residuals.")
		r, sign := k.load(at(k.pixels, offset)), build.YMM()
		k.subtract(k.source(at(k.above, offset)), r)
		k.subtract(k.source(indexed(k.pixels, toLeft).Offset(offset)), r)
		k.add(k.source(indexed(k.above, toLeft).Offset(offset)), r)
		if k.size == 1 {
			build.VPCMPGTB(r, k.zero, sign)
		} else {
			build.VPCMPGTW(r, k.zero, sign)
		}
		k.add(r, r)
		build.VPXOR(sign, r, r)
		return r
	}

	build.Label("block")
	build.CMPQ(k.done, k.blocks)
	build.JAE(operand.LabelRef("end"))
	var first, second vector
	if k.size == 1 {
		z := residuals(0)
		first, second = build.YMM(), build.YMM()
		build.VPMOVZXBW(z.AsX(), first)
		build.VEXTRACTI128(operand.U8(1), z, z.AsX())
		build.VPMOVZXBW(z.AsX(), second)
	} else {
		first, second = residuals(0), residuals(32)
	}
	low, high := k.pack(first, ones, 0), k.pack(second, ones, 1)
	build.SHLL(operand.U8(4), high.As32())
	build.ORL(high.As32(), low.As32())
	build.MOVB(low.As8(), indexed(k.widths, k.done))
	k.next()

	if k.size == 2 {
		for group, g := range []struct {
			z    vector
			code reg.GPVirtual
		}{{first, low}, {second, high}} {
			build.Label(fmt.Sprint("full", group))
			build.VMOVDQU(g.z, at(k.packed, 0))
			build.ADDQ(operand.U8(32), k.packed)
			build.MOVL(operand.U32(15), g.code.As32())
			build.JMP(operand.LabelRef(fmt.Sprint("packed", group)))
		}
	}
	k.end()
}

// pack stores a group of 16 residuals and returns its width code.
func (k *kernel) pack(z, ones vector, group int) reg.GPVirtual {
	build.Comment("The width is the bit length of the largest residual.")
	x, largest, width := build.XMM(), build.GP64(), build.GP64()
	build.VEXTRACTI128(operand.U8(1), z, x)
	build.VPMAXUW(z.AsX(), x, x)
	build.VPXOR(ones.AsX(), x, x)
	build.VPHMINPOSUW(x, x)
	build.VMOVD(x, largest.As32())
	build.NOTL(largest.As32())
	build.MOVWLZX(largest.As16(), largest.As32())
	build.LZCNTL(largest.As32(), largest.As32())
	build.MOVL(operand.U32(32), width.As32())
	build.SUBL(largest.As32(), width.As32())
	if k.size == 2 {
		build.CMPL(width.As32(), operand.U8(15))
		build.JAE(operand.LabelRef(fmt.Sprint("full", group)))
	}

	build.Comment("Join 2, 4 and 8 residuals. Each lane then holds width bytes.")
	t, high := k.table(width), build.YMM()
	build.VPMADDWD(at(t, joinWords), z, z)
	build.VPSLLVD(at(t, raiseDwords), z, z)
	build.VPSRLVQ(at(t, lowerQwords), z, z)
	build.VPSHUFB(at(t, placeHigh), z, high)
	build.VPBLENDD(operand.U8(0xcc), k.zero, z, z)
	build.VPOR(high, z, z)
	build.VMOVDQU(z.AsX(), at(k.packed, 0))
	build.VEXTRACTI128(operand.U8(1), z, indexed(k.packed, width))
	build.LEAQ(operand.Mem{Base: k.packed, Index: width, Scale: 2}, k.packed)
	if k.size == 2 {
		build.Label(fmt.Sprint("packed", group))
	}
	return width
}

func (k kernel) decode() {
	k.begin("decode", "stride *byte) (done, used int)")
	last := build.Load(build.Param("packed").Len(), build.GP64())
	build.LEAQ(indexed(k.packed, last).Offset(-window), last)

	stride := param("stride")
	row := func(offset int) vector {
		v := build.YMM()
		build.VMOVDQU(at(stride, offset), v)
		return v
	}
	var shifts []vector
	for step := range 5 - k.size {
		shifts = append(shifts, row(shiftLeft+32*step))
	}
	toNextLane, toNextVector := row(carry), row(carryAcross)
	lowBit, lowBits := build.YMM(), build.YMM()
	build.VPCMPEQB(lowBit, lowBit, lowBit)
	if k.size == 1 {
		build.VPABSB(lowBit, lowBit)
		build.VPCMPEQB(lowBits, lowBits, lowBits)
		build.VPSRLW(operand.U8(9), lowBits, lowBits)
		build.VPACKUSWB(lowBits, lowBits, lowBits)
	} else {
		build.VPABSW(lowBit, lowBit)
	}

	build.Comment("The first carry comes from the 16 bytes before the first block.")
	carried, before := build.YMM(), build.YMM()
	build.VBROADCASTI128(at(k.pixels, -16), carried)
	build.VBROADCASTI128(at(k.above, -16), before)
	if k.swap {
		build.VPSHUFB(k.swapBytes, carried, carried)
		build.VPSHUFB(k.swapBytes, before, before)
	}
	k.subtract(before, carried)
	build.VPSHUFB(toNextVector, carried, carried)

	restore := func(z vector, offset int) {
		build.Comment("Undo the zigzag.")
		x := build.YMM()
		build.VPAND(lowBit, z, x)
		build.VPSRLW(operand.U8(1), z, z)
		if k.size == 1 {
			build.VPAND(lowBits, z, z)
			build.VPCMPEQB(lowBit, x, x)
		} else {
			build.VPCMPEQW(lowBit, x, x)
		}
		build.VPXOR(x, z, z)

		build.Comment("Sum each channel from the left: in a lane, across the lanes, across vectors.")
		for _, shift := range shifts {
			build.VPSHUFB(shift, z, x)
			k.add(x, z)
		}
		build.VPERM2I128(operand.U8(0x08), z, z, x)
		build.VPSHUFB(toNextLane, x, x)
		k.add(x, z)
		k.add(carried, z)
		build.VPERM2I128(operand.U8(0x11), z, z, carried)
		build.VPSHUFB(toNextVector, carried, carried)

		build.Comment("Add the row above.")
		k.add(k.source(at(k.above, offset)), z)
		if k.swap {
			build.VPSHUFB(k.swapBytes, z, z)
		}
		build.VMOVDQU(z, at(k.pixels, offset))
	}

	build.Label("block")
	build.CMPQ(k.done, k.blocks)
	build.JAE(operand.LabelRef("stop"))
	build.CMPQ(k.packed, last)
	build.JA(operand.LabelRef("stop"))
	low, high := build.GP64(), build.GP64()
	build.MOVBLZX(indexed(k.widths, k.done), low.As32())
	build.MOVL(low.As32(), high.As32())
	build.ANDL(operand.U8(15), low.As32())
	build.SHRL(operand.U8(4), high.As32())
	first, second := k.unpack(low), k.unpack(high)
	if k.size == 1 {
		build.VPACKUSWB(second, first, first)
		build.VPERMQ(operand.U8(0xd8), first, first)
		restore(first, 0)
	} else {
		restore(first, 0)
		restore(second, 32)
	}
	k.next()

	build.Label("stop")
	build.Store(k.done, build.Return("done"))
	k.end()
}

// unpack loads a group of 16 residuals as words.
func (k *kernel) unpack(code reg.GPVirtual) vector {
	build.Comment("Load 8 residuals into each lane. Code 15 stands for a width of 16.")
	t, z, rest := k.table(code), build.YMM(), build.YMM()
	build.CMPL(code.As32(), operand.U8(15))
	build.SBBL(operand.I8(-1), code.As32())
	build.VMOVDQU(at(k.packed, 0), z.AsX())
	build.VINSERTI128(operand.U8(1), indexed(k.packed, code), z, z)
	build.LEAQ(operand.Mem{Base: k.packed, Index: code, Scale: 2}, k.packed)

	build.Comment("A residual lies in up to three bytes. Multiplications shift each word on its own.")
	build.VPSHUFB(at(t, nextBytes), z, rest)
	build.VPSHUFB(at(t, firstByte), z, z)
	build.VPMULLW(at(t, align), rest, rest)
	build.VPMULHUW(at(t, align), z, z)
	build.VPOR(rest, z, z)
	if k.size == 1 {
		build.VPAND(at(t, mask8), z, z)
	} else {
		build.VPAND(at(t, mask16), z, z)
	}
	return z
}

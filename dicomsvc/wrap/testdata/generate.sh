#!/bin/sh
# Writes the TIFF, BMP, MOV and AVIF files of this folder. Needs FFmpeg, libtiff's tools and
# GraphicsMagick. scans_test.go has the same formulas for the pixels.
set -eu
out=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cd "$work"

# picture FILE HEADER WIDTH HEIGHT SAMPLES
picture() {
	awk "BEGIN { print \"$2\"; for (y = 0; y < $4; y++) for (x = 0; x < $3; x++) print $5 }" >"$1"
}
picture colour.ppm 'P3 19 18 255' 19 18 '5 * x, 5 * y, 200'
picture few.ppm 'P3 19 18 255' 19 18 '255 * (x < 7), 255 * (y < 5), 255 * (x > 9 && x % 2)'
picture gray.pgm 'P2 19 18 255' 19 18 '17 * int((x + 2 * y) / 4)'
# The first 104 rows use every code for a run. The others use every two-dimensional mode.
picture fax.pbm 'P1 5203 120' 5203 120 '(y < 104 ? \
	x >= (run = y < 64 ? y : 64 * (y - 63)) && x < 2 * run : \
	(x < 60 || x > 5190) && int((x * x + y * y * 7) / 53) % 3 == 0)'

for options in '-compress none' '-depth 16' '-matte' '-interlace plane'; do
	gm convert colour.ppm $options page.tif && tiffcp -a -B -c lzw:2 page.tif colour.tif
done
gm convert colour.ppm page.tif
for options in '-c none -r 5' '-c packbits' '-c zip:2 -t -w 16 -l 16' '-c lzw -f lsb2msb'; do
	tiffcp -a $options page.tif colour.tif
done
for options in '-c jpeg:95 -r 16' '-c jpeg:r:95 -r 8' '-c jpeg:r:95 -t -w 16 -l 16'; do
	tiffcp -a $options page.tif jpeg.tif
done
tiffcp -c zip page.tif mixed.tif
tiffcp -a -c lzma page.tif mixed.tif
gm convert few.ppm -type palette palette.tif
gm convert few.ppm -colorspace CMYK page.tif && tiffcp -a -c zip page.tif palette.tif
for bits in 4 8 12 16; do
	gm convert gray.pgm -type grayscale -define tiff:bits-per-sample=$bits gray$bits.tif
done
tiffcp -8 -c zip gray4.tif gray8.tif gray12.tif gray16.tif gray.tif
gm convert fax.pbm -compress group4 page.tif
for options in '-c g3:1d' '-c g3:1d:fill -f lsb2msb' '-c g3:2d' '-c g3:2d:fill -r 50' '-c g4'; do
	tiffcp -a $options page.tif fax.tif
done

gm convert colour.ppm -type truecolor bmp3:24.bmp
gm convert few.ppm -type palette bmp2:core.bmp
gm convert gray.pgm -type grayscale -compress rle bmp3:gray.bmp
exact='-sws_flags neighbor -pix_fmt'
ffmpeg -v error -i few.ppm $exact rgb565 565.bmp $exact rgb555 555.bmp $exact bgra 32.bmp

source='-v error -f lavfi -i testsrc=size=64x48:rate=10:duration=0.5'
x265='-c:v libx265 -x265-params log-level=none:info=0 -tag:v hvc1'
ffmpeg $source -pix_fmt yuv420p h264.mov
ffmpeg $source $x265 -pix_fmt yuv420p10le main10.mov
ffmpeg $source $x265 -pix_fmt yuv444p hevc444.mov
ffmpeg $source -frames:v 1 still.avif
cp colour.tif jpeg.tif mixed.tif palette.tif gray.tif fax.tif ./*.bmp ./*.mov still.avif "$out"

/* Times CharLS. It reads frames of 512 x 512 samples of 16 bits from standard input, encodes them,
 * and prints the size of the result and the least seconds in which all were decoded. */
#include <charls/charls.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { side = 512, frame_bytes = 2 * side * side, rounds = 3 };

static void check(int failed) {
  if (failed) exit(1);
}

static double now(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return t.tv_sec + t.tv_nsec / 1e9;
}

int main(void) {
  static char frame[frame_bytes], coded[2 * frame_bytes], again[frame_bytes];
  const charls_frame_info info = {side, side, 16, 1};
  double seconds = 0;
  size_t total = 0;
  while (fread(frame, frame_bytes, 1, stdin) == 1) {
    size_t size;
    charls_jpegls_encoder *e = charls_jpegls_encoder_create();
    check(charls_jpegls_encoder_set_frame_info(e, &info));
    check(charls_jpegls_encoder_set_destination_buffer(e, coded, sizeof coded));
    check(charls_jpegls_encoder_encode_from_buffer(e, frame, frame_bytes, 0));
    check(charls_jpegls_encoder_get_bytes_written(e, &size));
    charls_jpegls_encoder_destroy(e);
    double least = 1e9;
    for (int i = 0; i < rounds; i++) {
      double began = now();
      charls_jpegls_decoder *d = charls_jpegls_decoder_create();
      check(charls_jpegls_decoder_set_source_buffer(d, coded, size));
      check(charls_jpegls_decoder_read_header(d));
      check(charls_jpegls_decoder_decode_to_buffer(d, again, frame_bytes, 0));
      charls_jpegls_decoder_destroy(d);
      double took = now() - began;
      if (took < least) least = took;
    }
    check(memcmp(frame, again, frame_bytes));
    seconds += least;
    total += size;
  }
  printf("%zu %f\n", total, seconds);
}

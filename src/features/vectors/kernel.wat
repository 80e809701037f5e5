;; Inner products of quantized rows (row-layout.ts) with a quantized query. kernel.ts contains the assembled module, and a test compares the two.
(module
  (import "kernel" "memory" (memory 1))

  ;; Computes the inner products of two rows with the $count int16 codes at $query, and writes two f64 to $out. Both rows use each load of
  ;; the query, which saves a quarter of the time. $count is a multiple of 32. The codes of a row are int8 and start at its byte 24.
  ;; Each of the four lanes accumulates a quarter of the products; the caller must ensure that these sums fit an int32.
  (func $products (param $first i32) (param $second i32) (param $query i32) (param $count i32) (param $out i32)
    (local $a v128) (local $b v128) (local $q v128) (local $end i32)
    (local.set $end (i32.add (local.get $first) (local.get $count)))
    (loop $next
      (local.set $q (v128.load offset=0 (local.get $query)))
      (local.set $a (i32x4.add (local.get $a) (i32x4.dot_i16x8_s (v128.load8x8_s offset=24 (local.get $first)) (local.get $q))))
      (local.set $b (i32x4.add (local.get $b) (i32x4.dot_i16x8_s (v128.load8x8_s offset=24 (local.get $second)) (local.get $q))))
      (local.set $q (v128.load offset=16 (local.get $query)))
      (local.set $a (i32x4.add (local.get $a) (i32x4.dot_i16x8_s (v128.load8x8_s offset=32 (local.get $first)) (local.get $q))))
      (local.set $b (i32x4.add (local.get $b) (i32x4.dot_i16x8_s (v128.load8x8_s offset=32 (local.get $second)) (local.get $q))))
      (local.set $q (v128.load offset=32 (local.get $query)))
      (local.set $a (i32x4.add (local.get $a) (i32x4.dot_i16x8_s (v128.load8x8_s offset=40 (local.get $first)) (local.get $q))))
      (local.set $b (i32x4.add (local.get $b) (i32x4.dot_i16x8_s (v128.load8x8_s offset=40 (local.get $second)) (local.get $q))))
      (local.set $q (v128.load offset=48 (local.get $query)))
      (local.set $a (i32x4.add (local.get $a) (i32x4.dot_i16x8_s (v128.load8x8_s offset=48 (local.get $first)) (local.get $q))))
      (local.set $b (i32x4.add (local.get $b) (i32x4.dot_i16x8_s (v128.load8x8_s offset=48 (local.get $second)) (local.get $q))))
      (local.set $query (i32.add (local.get $query) (i32.const 64)))
      (local.set $second (i32.add (local.get $second) (i32.const 32)))
      (br_if $next (i32.lt_u (local.tee $first (i32.add (local.get $first) (i32.const 32))) (local.get $end))))
    ;; Each shuffle pairs one lane of $a with the same lane of $b.
    (v128.store (local.get $out) (f64x2.add
      (f64x2.add
        (f64x2.convert_low_i32x4_s (i8x16.shuffle 0 1 2 3 16 17 18 19 0 1 2 3 16 17 18 19 (local.get $a) (local.get $b)))
        (f64x2.convert_low_i32x4_s (i8x16.shuffle 4 5 6 7 20 21 22 23 4 5 6 7 20 21 22 23 (local.get $a) (local.get $b))))
      (f64x2.add
        (f64x2.convert_low_i32x4_s (i8x16.shuffle 8 9 10 11 24 25 26 27 8 9 10 11 24 25 26 27 (local.get $a) (local.get $b)))
        (f64x2.convert_low_i32x4_s (i8x16.shuffle 12 13 14 15 28 29 30 31 12 13 14 15 28 29 30 31 (local.get $a) (local.get $b)))))))

  ;; Returns the inner product of the first $count codes of two rows. $count must be a multiple of 8, and the sum must fit an int32.
  (func (export "product") (param $a i32) (param $b i32) (param $count i32) (result i32)
    (local $sum v128) (local $end i32)
    (local.set $end (i32.add (local.get $a) (i32.and (local.get $count) (i32.const -32))))
    (if (i32.lt_u (local.get $a) (local.get $end))
      (then (loop $next
        (local.set $sum (i32x4.add (local.get $sum) (i32x4.add
          (i32x4.add
            (i32x4.dot_i16x8_s (v128.load8x8_s offset=24 (local.get $a)) (v128.load8x8_s offset=24 (local.get $b)))
            (i32x4.dot_i16x8_s (v128.load8x8_s offset=32 (local.get $a)) (v128.load8x8_s offset=32 (local.get $b))))
          (i32x4.add
            (i32x4.dot_i16x8_s (v128.load8x8_s offset=40 (local.get $a)) (v128.load8x8_s offset=40 (local.get $b)))
            (i32x4.dot_i16x8_s (v128.load8x8_s offset=48 (local.get $a)) (v128.load8x8_s offset=48 (local.get $b)))))))
        (local.set $b (i32.add (local.get $b) (i32.const 32)))
        (br_if $next (i32.lt_u (local.tee $a (i32.add (local.get $a) (i32.const 32))) (local.get $end))))))
    (local.set $end (i32.add (local.get $a) (i32.and (local.get $count) (i32.const 31))))
    (if (i32.lt_u (local.get $a) (local.get $end))
      (then (loop $rest
        (local.set $sum (i32x4.add (local.get $sum)
          (i32x4.dot_i16x8_s (v128.load8x8_s offset=24 (local.get $a)) (v128.load8x8_s offset=24 (local.get $b)))))
        (local.set $b (i32.add (local.get $b) (i32.const 8)))
        (br_if $rest (i32.lt_u (local.tee $a (i32.add (local.get $a) (i32.const 8))) (local.get $end))))))
    (i32.add
      (i32.add (i32x4.extract_lane 0 (local.get $sum)) (i32x4.extract_lane 1 (local.get $sum)))
      (i32.add (i32x4.extract_lane 2 (local.get $sum)) (i32x4.extract_lane 3 (local.get $sum)))))

  ;; Writes one f64 inner product to $out for each of $rows rows, and may overwrite one further f64. The lowest two bits of a row are its
  ;; kind: kind 0 is skipped, and kinds 1 and 2 select one of the two queries, which contain $count int16 each and start at address 0.
  (func (export "multiply") (param $row i32) (param $rows i32) (param $rowBytes i32) (param $count i32) (param $out i32)
    (local $kind i32) (local $taken i32)
    (loop $next
      (local.set $kind (i32.and (i32.load (local.get $row)) (i32.const 3)))
      ;; $products processes two rows. A row that is not followed by a row of the same kind is passed twice.
      (local.set $taken (i32.const 1))
      (if (i32.gt_u (local.get $rows) (i32.const 1))
        (then (if (i32.eq (local.get $kind) (i32.and (i32.load (i32.add (local.get $row) (local.get $rowBytes))) (i32.const 3)))
          (then (local.set $taken (i32.const 2))))))
      (if (local.get $kind)
        (then (call $products
          (local.get $row)
          (i32.add (local.get $row) (i32.mul (i32.sub (local.get $taken) (i32.const 1)) (local.get $rowBytes)))
          (i32.mul (i32.sub (local.get $kind) (i32.const 1)) (i32.shl (local.get $count) (i32.const 1)))
          (local.get $count)
          (local.get $out))))
      (local.set $row (i32.add (local.get $row) (i32.mul (local.get $taken) (local.get $rowBytes))))
      (local.set $out (i32.add (local.get $out) (i32.shl (local.get $taken) (i32.const 3))))
      (br_if $next (local.tee $rows (i32.sub (local.get $rows) (local.get $taken)))))))

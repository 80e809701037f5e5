;; The products of rounded rows (vector-rows.ts) with a rounded query. kernel.ts has these instructions as bytes, and a test compares them.
(module
  (import "kernel" "memory" (memory 1))

  ;; Multiplies $count int8 at $codes with as many int16 at $query. $count is a multiple of 32.
  ;; Each of the four lanes sums a quarter of the products, and the caller keeps that within an int32.
  (func $product (param $codes i32) (param $query i32) (param $count i32) (result f64)
    (local $a v128) (local $b v128) (local $end i32)
    (local.set $end (i32.add (local.get $codes) (local.get $count)))
    (loop $next
      (local.set $a (i32x4.add (local.get $a) (i32x4.add
        (i32x4.dot_i16x8_s (v128.load8x8_s (local.get $codes)) (v128.load (local.get $query)))
        (i32x4.dot_i16x8_s (v128.load8x8_s offset=8 (local.get $codes)) (v128.load offset=16 (local.get $query))))))
      (local.set $b (i32x4.add (local.get $b) (i32x4.add
        (i32x4.dot_i16x8_s (v128.load8x8_s offset=16 (local.get $codes)) (v128.load offset=32 (local.get $query)))
        (i32x4.dot_i16x8_s (v128.load8x8_s offset=24 (local.get $codes)) (v128.load offset=48 (local.get $query))))))
      (local.set $query (i32.add (local.get $query) (i32.const 64)))
      (br_if $next (i32.lt_u (local.tee $codes (i32.add (local.get $codes) (i32.const 32))) (local.get $end))))
    (local.set $a (i32x4.add (local.get $a) (local.get $b)))
    (f64.add
      (f64.add (f64.convert_i32_s (i32x4.extract_lane 0 (local.get $a))) (f64.convert_i32_s (i32x4.extract_lane 1 (local.get $a))))
      (f64.add (f64.convert_i32_s (i32x4.extract_lane 2 (local.get $a))) (f64.convert_i32_s (i32x4.extract_lane 3 (local.get $a))))))

  ;; Writes one f64 to $out for each of $rows rows. The first word of a row is its kind: 0 is skipped, and 1 and 2 choose one of the
  ;; two queries, which have $count int16 each and begin at address 0. The codes of a row begin at its byte 24.
  (func (export "multiply") (param $row i32) (param $rows i32) (param $rowBytes i32) (param $count i32) (param $out i32)
    (local $kind i32)
    (loop $next
      (if (local.tee $kind (i32.load (local.get $row)))
        (then (f64.store (local.get $out) (call $product
          (i32.add (local.get $row) (i32.const 24))
          (i32.mul (i32.sub (local.get $kind) (i32.const 1)) (i32.shl (local.get $count) (i32.const 1)))
          (local.get $count)))))
      (local.set $row (i32.add (local.get $row) (local.get $rowBytes)))
      (local.set $out (i32.add (local.get $out) (i32.const 8)))
      (br_if $next (local.tee $rows (i32.sub (local.get $rows) (i32.const 1)))))))

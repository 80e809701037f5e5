/** The FPHA option of JSON.SET, which rounds the elements of every all-numeric array to one floating-point type. */
import { CLOSE_BRACKET, COMMA, OPEN_BRACKET, QUOTE } from '../../../resp/ascii.ts';
import { JsonError } from '../json-error.ts';
import type { CheckedText } from './check-text.ts';
import { skipString, skipValue } from './compact-text.ts';
import { type FloatType, floatText, roundTo, WORK_PER_FLOAT } from './float-types.ts';
import { ConvertedText } from './text-buffer.ts';

const beginsNumber = (byte: number): boolean => byte >= 45 && byte <= 57;

/**
 * Returns a copy of the text in which all-numeric arrays are rounded to `type`. Yields the work done after each step.
 * Throws JsonError if a number is out of the type's range. `allow` is called with the result's length, and may throw.
 */
export function* withFloatArrays(
  { buf, start, end, depth }: CheckedText,
  type: FloatType,
  allow: (bytes: number) => void,
): Generator<number, CheckedText> {
  const out = new ConvertedText(end - start, allow);
  let copied = start;
  for (let at = start; at < end;) {
    const from = at;
    at = buf[at] === QUOTE ? skipString(buf, at, end) : at + 1;
    if (out.endsStep(at - from)) yield out.takeWork();
    if (buf[from] !== OPEN_BRACKET || !beginsNumber(buf[at])) continue;
    let last = from;
    while (buf[last] !== CLOSE_BRACKET && beginsNumber(buf[last + 1])) {
      const next = skipValue(buf, last + 1, end);
      if (out.endsStep(next - last)) yield out.takeWork();
      last = next;
    }
    if (buf[last] !== CLOSE_BRACKET) continue;
    out.raw(buf, copied, at);
    while (at < last) {
      const numberEnd = skipValue(buf, at, end);
      const number = roundTo(type, Number(buf.toString('latin1', at, numberEnd)));
      if (!Number.isFinite(number)) throw new JsonError(`ERR value out of range for ${type.name}`);
      out.ascii(floatText(type, number));
      if (numberEnd < last) out.byte(COMMA);
      at = numberEnd + 1;
      if (out.endsStep(WORK_PER_FLOAT)) yield out.takeWork();
    }
    copied = last;
  }
  out.raw(buf, copied, end);
  allow(out.end);
  return { buf: out.buf, start: 0, end: out.end, depth };
}

import { allocateText, joinedText, spend } from '../runtime/limits.ts';

const PIECE = 4096;
const STEPS_PER_BYTE = 5;

/** Applies a bytewise conversion to a string in segments, so that the script can be interrupted between them. */
export function convertInSegments(text: string, convert: (piece: string) => string): string {
  if (text.length <= PIECE) return joinedText(convert(text));
  let result = '';
  for (let start = 0; start < text.length; start += PIECE) {
    spend(PIECE * STEPS_PER_BYTE);
    const piece = convert(text.slice(start, start + PIECE));
    allocateText(result.length + piece.length, piece.length);
    result += piece;
  }
  return joinedText(result);
}

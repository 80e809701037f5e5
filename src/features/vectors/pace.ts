/** Says when a step under a latch must end. */

const NANOS_PER_QUESTION = 2000;

/** The time that is left of one step, by estimates that read no clock. */
export class Pace {
  private nanosLeft: number;
  private unaskedNanos = 0;
  private readonly mustEnd: (() => boolean) | null;

  /** `micros` may be Infinity. `mustEnd` can end the step earlier, and is asked every few microseconds. */
  constructor(micros: number, mustEnd: (() => boolean) | null = null) {
    this.nanosLeft = micros * 1000;
    this.mustEnd = mustEnd;
  }

  /** Counts work that is done, and returns true if the step must end now. */
  isOver(nanos: number): boolean {
    this.nanosLeft -= nanos;
    this.unaskedNanos += nanos;
    if (this.unaskedNanos >= NANOS_PER_QUESTION) {
      this.unaskedNanos = 0;
      if (this.mustEnd?.() === true) this.nanosLeft = 0;
    }
    return this.nanosLeft <= 0;
  }
}

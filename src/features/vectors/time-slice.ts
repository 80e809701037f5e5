/** Decides when a step of work under a latch must end. */

const NANOS_PER_POLL = 2000;

/** The remaining time of one step. It is tracked by the callers' estimates of their work, without reading a clock. */
export class TimeSlice {
  private nanosLeft: number;
  private nanosSincePoll = 0;
  private readonly mustEnd: (() => boolean) | null;

  /**
   * `micros` may be Infinity. `mustEnd` is polled every few microseconds, and ends the slice early by returning true.
   */
  constructor(micros: number, mustEnd: (() => boolean) | null = null) {
    this.nanosLeft = micros * 1000;
    this.mustEnd = mustEnd;
  }

  /** Charges `nanos` of completed work, and returns true if the step must end now. */
  isOver(nanos: number): boolean {
    this.nanosLeft -= nanos;
    this.nanosSincePoll += nanos;
    if (this.nanosSincePoll >= NANOS_PER_POLL) {
      this.nanosSincePoll = 0;
      if (this.mustEnd?.() === true) this.nanosLeft = 0;
    }
    return this.nanosLeft <= 0;
  }
}

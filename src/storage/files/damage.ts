/** One file of a directory cannot be restored alone. */
export const ADVICE_FOR_DIRECTORIES = 'Take the whole directory from a backup: its files belong together.';

/** Thrown for a file that must not be loaded. `offset` is the first byte that cannot be read. */
export class DamageError extends Error {
  readonly path: string;
  readonly offset: number;
  readonly errorText: string;
  /** What the operator can do: a sentence. */
  readonly advice: string;
  constructor(
    path: string,
    offset: number,
    errorText: string,
    advice = ADVICE_FOR_DIRECTORIES,
    verdict = 'is damaged',
  ) {
    super(`${path} ${verdict} at byte ${offset}: ${errorText}. ${advice}`);
    this.path = path;
    this.offset = offset;
    this.errorText = errorText;
    this.advice = advice;
  }
}

/** Thrown for a file that may be sound, but whose contents this version does not know. */
export class UnknownDataError extends DamageError {
  constructor(path: string, offset: number, errorText: string, advice: string) {
    super(path, offset, errorText, advice, 'cannot be loaded');
  }
}

/** Thrown if the file is intact, but the record that begins at `offset` fails when it runs. */
export class BadRecordError extends DamageError {
  constructor(path: string, offset: number, message: string, advice: string) {
    super(path, offset, message, advice, 'has a record that cannot be applied');
  }
}

/**
 * The default advice for a corrupt file of a data set. Restoring only that file would leave the shards inconsistent.
 */
export const ADVICE_FOR_DIRECTORIES =
  'Restore the whole directory from a backup, because its files must be consistent with each other.';

/** Thrown for a corrupt file, which must not be loaded. `offset` is the first byte that cannot be read. */
export class DamageError extends Error {
  readonly path: string;
  readonly offset: number;
  readonly errorText: string;
  /** A sentence that tells the operator what to do. */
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

/** Thrown for a file that may be intact, but contains data that this version does not support. */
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

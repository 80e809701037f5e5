import { CommandError } from '../../engine/api/command-error.ts';

/** A command error caused by invalid JSON text, an invalid path, or an operation that the document does not allow. */
export class JsonError extends CommandError {}

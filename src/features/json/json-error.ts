import { CommandError } from '../../engine/api/command-error.ts';

/** An error in a text, a path or a document. */
export class JsonError extends CommandError {}

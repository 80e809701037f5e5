/** Not a thread: the program `skein check`. */
export { runCheck } from '../src/tools/check/check-command.ts';

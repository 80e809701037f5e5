/** Recognizes the console lines that need a confirmation. */
import { commandText } from './command-line.ts';

/** Matches the commands that stop the server, or that delete or replace data without naming its keys. */
const DESTRUCTIVE = new RegExp(
  `^(${[
    'FLUSHALL|FLUSHDB|SWAPDB|SHUTDOWN|TRIMSLOTS|FT\\.DROPINDEX',
    '(REPLICAOF|SLAVEOF)(?! NO ONE )',
    'FUNCTION (FLUSH|RESTORE)',
    'CLUSTER (RESET|FLUSHSLOTS?|REPLICATE|RAFT-JOIN)',
    'DEBUG (RELOAD|LOADAOF|SEGFAULT|PANIC)',
    // A script can compute a command's name, so this finds only a name that is written out.
    'EVAL .*\\b(FLUSHALL|FLUSHDB|SWAPDB)\\b.*',
  ].join('|')}) `,
  's',
);

/** Decides by the arguments that the server would receive, so quotes, escapes and case make no difference. */
export function isDestructive(line: string): boolean {
  return DESTRUCTIVE.test(`${commandText(line)} `);
}

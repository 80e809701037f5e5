/** Codecs for rename-command and user. */
import type { ParseContext, RewriteLine, SettingValue } from './settings-codec.ts';
import { Refusal, WordsCodec } from './settings-codec.ts';
import { joinWords, quoteWord, splitWords } from './settings-words.ts';

/** Joins the words without validation. After startup, the codecs only receive values that have already been parsed. */
function alreadyParsed(words: string[]): string {
  return words.join(' ');
}

const BAD_LINE = 'Bad directive or wrong number of arguments';

/** Parses pairs of a command and its new name; "" disables the command. Each line adds a pair. */
export class RenamesCodec extends WordsCodec {
  readonly accepts = 'a command and its new name, "" for none; once or several times';
  parse(words: string[], context: ParseContext): string | Refusal {
    if (!context.starting) return alreadyParsed(words);
    if (words.length !== 2) return new Refusal(BAD_LINE);
    const pair = words.map(quoteWord).join(' ');
    return context.previous === '' ? pair : `${context.previous} ${pair}`;
  }
  rewrite(): RewriteLine[] {
    return [];
  }
}

/** Splits a value of rename-command into its pairs. */
export function renamedCommands(value: string): [name: string, newName: string][] {
  const words = splitWords(value) ?? [];
  return Array.from({ length: words.length / 2 }, (_, i) => [words[2 * i], words[2 * i + 1]]);
}

/** Parses ACL users: a line for each, with its name and its rules, quoted as in a configuration file. */
export class UsersCodec extends WordsCodec {
  readonly accepts = 'a user and its rules; once for each user';
  parse(words: string[], context: ParseContext): string | Refusal {
    if (!context.starting) return alreadyParsed(words);
    if (words.length === 0) return new Refusal(BAD_LINE);
    const before = context.previous as string;
    if (userLines(before).some(([name]) => name === words[0]))
      return new Refusal(`Error in user declaration '${words[0]}': Duplicate user found`);
    const line = joinWords([words[0], ...words.slice(1).filter(Boolean)]);
    return before === '' ? line : `${before}\n${line}`;
  }
  rewrite(value: SettingValue): RewriteLine[] {
    return userLines(value as string).map((words) => ({ words: joinWords(words), force: true }));
  }
}

/** Splits a value of `user` into the words of each line. */
export function userLines(value: string): string[][] {
  return value === '' ? [] : value.split('\n').map((line) => splitWords(line)!);
}

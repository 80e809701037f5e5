/** Arguments that logs must not show: passwords, and everything in a position where a password is possible. */
import { isSecretSetting } from '../../../config/settings-config.ts';
import type { Args } from '../../../resp/args.ts';
import type { CommandInfo } from './command-info.ts';

const MAX_SETTING_NAME_BYTES = 128;

/** Returns true if logs must hide argument `arg`. Argument 0, the name, is never secret. */
export function isSecretArgument(command: CommandInfo, args: Args, arg: number): boolean {
  switch (command.fullName) {
    case 'auth':
      return arg >= 1;
    case 'hello':
      return followsOption(args, arg, 'auth', 2, 2);
    case 'migrate':
      return followsOption(args, arg, 'auth', 6, 1) || followsOption(args, arg, 'auth2', 6, 2);
    case 'config|set':
      return (
        arg >= 3 && arg % 2 === 1 && isSecretSetting(args.textPrefix(arg - 1, MAX_SETTING_NAME_BYTES).toLowerCase())
      );
    case 'acl|setuser':
    case 'acl|deluser':
    case 'acl|getuser':
      return arg >= 2;
    // Hide the arguments of the simulated command, because that command may be AUTH.
    case 'acl|dryrun':
      return arg >= 4;
    default:
      return false;
  }
}

/**
 * Returns true if argument `arg` is among the `count` arguments that follow the option `word`. The option is searched
 * for at index `first` or later.
 */
function followsOption(args: Args, arg: number, word: string, first: number, count: number): boolean {
  for (let i = Math.max(first, arg - count); i < arg; i++) if (args.equalsIgnoreCase(i, word)) return true;
  return false;
}

/** MODULE. Skein cannot load native modules. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { FlagName } from '../../engine/api/spec/spec.ts';
import {
  block,
  container,
  option,
  optional,
  sessionCommandFamily,
  several,
  text,
} from '../../engine/api/spec-parts.ts';
import { replyModules } from '../../engine/stats/modules.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { helpCommand } from './help-command.ts';

function moduleList(session: Session, _args: Args, reply: ReplyWriter): void {
  replyModules(session.server, reply);
}

function moduleLoad(_session: Session, _args: Args, reply: ReplyWriter): void {
  reply.error('ERR Error loading the extension: native modules are not supported');
}

function moduleUnload(_session: Session, _args: Args, reply: ReplyWriter): void {
  reply.error('ERR Error unloading module: no such module with that name');
}

const command = sessionCommandFamily('server');

const CHANGES: FlagName[] = ['admin', 'noscript', 'no_async_loading', 'protected'];
const PATH = text('path');
const ARG = text('arg');

export const MODULE_COMMANDS: CommandSpec[] = [
  container('server', 'module', '4.0.0', 'A container for module commands.', [
    command('list', '4.0.0', 2, ['admin', 'noscript'], 'Lists the loaded modules.', moduleList, {
      tips: ['nondeterministic_output_order'],
    }),
    command('load', '4.0.0', -3, CHANGES, 'Loads a module.', moduleLoad, {
      arguments: [PATH, optional(several(ARG))],
    }),
    command('loadex', '7.0.0', -3, CHANGES, 'Loads a module with settings.', moduleLoad, {
      arguments: [
        PATH,
        option('CONFIG', { ...block('configs', text('name'), text('value')), multiple: true, multipleToken: true }),
        option('ARGS', several(block('args', ARG))),
      ],
    }),
    command('unload', '4.0.0', 3, CHANGES, 'Unloads a module.', moduleUnload, {
      arguments: [text('name')],
    }),
    helpCommand('MODULE', '5.0.0', 'server', [], ['LIST', '    List the built-in modules.']),
  ]),
];

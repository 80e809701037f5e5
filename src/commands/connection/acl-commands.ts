/** The ACL commands. */

import type { CommandSpec, SessionHandler } from '../../engine/api/command-spec.ts';
import type { FlagName } from '../../engine/api/spec/spec.ts';
import {
  commandFamily,
  container,
  integer,
  oneOf,
  optional,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { helpCommand } from '../server/help-command.ts';
import {
  aclDeluser,
  aclDryrun,
  aclGetuser,
  aclList,
  aclLoad,
  aclSave,
  aclSetuser,
  aclUsers,
  aclWhoami,
} from './acl.ts';
import { aclCat, aclGenpass, aclLog } from './acl-tools.ts';

const command = commandFamily('server');

const ANYBODY: FlagName[] = ['noscript', 'loading', 'stale'];
const ADMIN: FlagName[] = ['admin', ...ANYBODY];

function aclSubcommand(
  name: string,
  arity: number,
  flags: FlagName[],
  summary: string,
  complexity: string,
  session: SessionHandler,
  details: Partial<CommandSpec> = {},
): CommandSpec {
  return command(name, '6.0.0', arity, flags, [], { summary, complexity, session, ...details });
}

const PER_USER = 'O(N) for N users';
/** Command tips that make a cluster client send the command to all nodes and require all of them to succeed. */
const ALL_NODES = ['request_policy:all_nodes', 'response_policy:all_succeeded'];

const ACL_HELP = [
  'CAT [<category>]',
  '    The categories of commands, or the commands of one.',
  'DELUSER <username> [<username> ...]',
  '    Delete users, and close their connections.',
  'DRYRUN <username> <command> [<arg> ...]',
  '    Whether the user may run the command, which is not run.',
  'GENPASS [<bits>]',
  '    A new random password with this number of bits (default: 256).',
  'GETUSER <username>',
  '    The rights of a user.',
  'LIST',
  '    The users as lines of a configuration file.',
  'LOAD',
  '    Read the users from the ACL file.',
  'LOG [<count> | RESET]',
  '    What users were refused.',
  'SAVE',
  '    Write the users into the ACL file.',
  'SETUSER <username> <rule> [<rule> ...]',
  '    Create or change a user.',
  'USERS',
  '    The names of the users.',
  'WHOAMI',
  '    The user of this connection.',
];

export const ACL_COMMANDS: CommandSpec[] = [
  container('server', 'acl', '6.0.0', 'Container of commands about users and their rights.', [
    aclSubcommand('cat', -2, ANYBODY, 'Names the categories of commands, or the commands of one.', 'O(1)', aclCat, {
      arguments: [optional(text('categoryname'))],
    }),
    aclSubcommand('deluser', -3, ADMIN, 'Deletes users and closes their connections.', PER_USER, aclDeluser, {
      arguments: [several(text('username'))],
      tips: ALL_NODES,
    }),
    aclSubcommand('dryrun', -4, ADMIN, 'Tells whether a user may run a command.', 'O(N) for N arguments', aclDryrun, {
      since: '7.0.0',
      arguments: [text('username'), text('command'), optional(several(text('arg')))],
    }),
    aclSubcommand('genpass', -2, ANYBODY, 'Generates a random password.', 'O(1)', aclGenpass, {
      arguments: [optional(integer('bits'))],
    }),
    aclSubcommand('getuser', 3, ADMIN, 'Shows the rights of a user.', 'O(N) for N rules of the user', aclGetuser, {
      arguments: [text('username')],
      history: [
        ['6.2.0', 'Shows channels.'],
        ['7.0.0', 'Shows selectors, and keys and channels as rules.'],
      ],
    }),
    helpCommand('ACL', '6.0.0', 'server', [], ACL_HELP),
    aclSubcommand('list', 2, ADMIN, 'Shows the users as lines of a configuration file.', PER_USER, aclList),
    aclSubcommand('load', 2, ADMIN, 'Reads the users from their file again.', PER_USER, aclLoad, { tips: ALL_NODES }),
    aclSubcommand('log', -2, ADMIN, 'Shows what users were refused.', 'O(N) for N entries', aclLog, {
      arguments: [optional(oneOf('operation', integer('count'), token('RESET')))],
      history: [['7.2.0', 'Shows the id of entries, and when they were made and changed.']],
    }),
    aclSubcommand('save', 2, ADMIN, 'Writes the users into their file.', PER_USER, aclSave, { tips: ALL_NODES }),
    aclSubcommand('setuser', -3, ADMIN, 'Creates a user, or changes its rights.', 'O(N) for N rules', aclSetuser, {
      arguments: [text('username'), optional(several(text('rule')))],
      tips: ALL_NODES,
      history: [
        ['6.2.0', 'Patterns for channels.'],
        ['7.0.0', 'Selectors, and rights to read or write keys.'],
      ],
    }),
    aclSubcommand('users', 2, ADMIN, 'Names the users.', PER_USER, aclUsers),
    aclSubcommand('whoami', 2, ANYBODY, 'Names the user of the connection.', 'O(1)', aclWhoami),
  ]),
];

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
  '    List the ACL categories, or the commands in <category>.',
  'DELUSER <username> [<username> ...]',
  '    Delete users, and close their connections.',
  'DRYRUN <username> <command> [<arg> ...]',
  '    Check whether the user may run the command, without running it.',
  'GENPASS [<bits>]',
  '    Generate a random password of <bits> bits (default: 256).',
  'GETUSER <username>',
  '    Show the permissions of a user.',
  'LIST',
  '    List the users and their rules in configuration file format.',
  'LOAD',
  '    Reload the users from the ACL file.',
  'LOG [<count> | RESET]',
  '    Show recent ACL denials and failed authentications, or clear the log.',
  'SAVE',
  '    Save the users to the ACL file.',
  'SETUSER <username> <rule> [<rule> ...]',
  '    Create or change a user.',
  'USERS',
  '    List all user names.',
  'WHOAMI',
  '    Return the user name of this connection.',
];

export const ACL_COMMANDS: CommandSpec[] = [
  container('server', 'acl', '6.0.0', 'A container for access control list commands.', [
    aclSubcommand('cat', -2, ANYBODY, 'Lists the ACL categories, or the commands in a category.', 'O(1)', aclCat, {
      arguments: [optional(text('categoryname'))],
    }),
    aclSubcommand('deluser', -3, ADMIN, 'Deletes users and closes their connections.', PER_USER, aclDeluser, {
      arguments: [several(text('username'))],
      tips: ALL_NODES,
    }),
    aclSubcommand('dryrun', -4, ADMIN, 'Checks whether a user may run a command.', 'O(N) for N arguments', aclDryrun, {
      since: '7.0.0',
      arguments: [text('username'), text('command'), optional(several(text('arg')))],
    }),
    aclSubcommand('genpass', -2, ANYBODY, 'Generates a random password.', 'O(1)', aclGenpass, {
      arguments: [optional(integer('bits'))],
    }),
    aclSubcommand('getuser', 3, ADMIN, 'Shows the ACL rules of a user.', 'O(N) for N rules of the user', aclGetuser, {
      arguments: [text('username')],
      history: [
        ['6.2.0', 'Added Pub/Sub channel patterns.'],
        ['7.0.0', 'Added selectors. Key and channel patterns are returned as rules.'],
      ],
    }),
    helpCommand('ACL', '6.0.0', 'server', [], ACL_HELP),
    aclSubcommand('list', 2, ADMIN, 'Lists the users in configuration file format.', PER_USER, aclList),
    aclSubcommand('load', 2, ADMIN, 'Reloads the users from the ACL file.', PER_USER, aclLoad, { tips: ALL_NODES }),
    aclSubcommand('log', -2, ADMIN, 'Lists recent ACL security events.', 'O(N) for N entries', aclLog, {
      arguments: [optional(oneOf('operation', integer('count'), token('RESET')))],
      history: [['7.2.0', 'Added the ID, creation time and update time of each entry.']],
    }),
    aclSubcommand('save', 2, ADMIN, 'Saves the users to the ACL file.', PER_USER, aclSave, { tips: ALL_NODES }),
    aclSubcommand('setuser', -3, ADMIN, 'Creates a user or modifies its rules.', 'O(N) for N rules', aclSetuser, {
      arguments: [text('username'), optional(several(text('rule')))],
      tips: ALL_NODES,
      history: [
        ['6.2.0', 'Added channel patterns.'],
        ['7.0.0', 'Added selectors, and read and write permissions for keys.'],
      ],
    }),
    aclSubcommand('users', 2, ADMIN, 'Lists all user names.', PER_USER, aclUsers),
    aclSubcommand('whoami', 2, ANYBODY, 'Returns the user name of the connection.', 'O(1)', aclWhoami),
  ]),
];

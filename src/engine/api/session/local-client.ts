/** Clients on this machine. Settings can restrict DEBUG and MODULE to them. */

import { isLoopbackAddress } from '../../../env/addresses.ts';
import type { CommandInfo } from '../spec/command-info.ts';
import type { Session } from './session.ts';

/** Returns true for the Unix socket and for connections from a loopback address. */
export function isLocal(session: Pick<Session, 'isUnixSocket' | 'addr'>): boolean {
  return session.isUnixSocket || isLoopbackAddress(session.addr);
}

/** Returns the error if this client may not use a command with the flag `protected` (DEBUG, MODULE), or null. */
export function protectedRefusal(session: Session, command: CommandInfo): string | null {
  const isModule = command.fullName.startsWith('module|');
  const setting = isModule ? 'enable-module-command' : 'enable-debug-command';
  const allowed = session.server.settings.text(setting);
  if (allowed === 'yes' || (allowed === 'local' && isLocal(session))) return null;
  return `ERR ${isModule ? 'MODULE' : 'DEBUG'} command not allowed. If the ${setting} option is set to "local", you can run it from a local connection, otherwise you need to set this option in the configuration file, and then restart the server.`;
}

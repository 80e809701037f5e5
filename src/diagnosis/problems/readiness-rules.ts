/** One rule for each reason in INFO health. The server supplies the evidence. */
import { findingIf, type Rule } from './rule.ts';

export const KILL_SCRIPT = 'Stop the script with SCRIPT KILL or FUNCTION KILL.';
const NO_PROMOTION = 'Do not promote this replica.';

const WARNINGS = {
  loading: 'Wait, and watch the log. A restart would begin the load again.',
  'shutting-down': 'The log shows what the shutdown waits for. SHUTDOWN ABORT cancels a wait for replicas.',
  'replica-not-synced': `Check the log, the master's address, masterauth and the TLS settings. ${NO_PROMOTION}`,
  'raft-removed': 'Stop this server, or add it as a new member with an empty directory.',
  'raft-no-address': 'Correct raft-peers or DNS, or set cluster-announce-ip.',
  'raft-behind': 'Watch its progress in INFO raft. Do not stop another member until this one is ready.',
};

const CRITICAL = {
  'disk-full': "Enlarge the volume or delete other files on it, but never the server's own files.",
  'disk-failed': 'Read the system error in the log. Back up the data over the network before you restart the server.',
  'save-failed': 'Fix the cause that the log shows, usually space or permissions in dir. Then run BGSAVE.',
  'busy-script': KILL_SCRIPT,
  stuck: 'The log names the command. Also check the machine for swapping and overload.',
  'replica-link-down': 'Check the master and the network. The log shows why the replica cannot connect.',
  'replica-stopped': `The log identifies the write that could not be applied. ${NO_PROMOTION}`,
  'raft-no-group': 'Check that the members reach each other, and have the same raft-peers and password.',
  'raft-no-majority': 'Check the network, and start the missing members with their disks.',
  'cluster-down': 'Run skein cli --cluster check, and start the missing masters.',
};

function rulesOf(severity: Rule['severity'], nextSteps: Record<string, string>): Rule[] {
  return Object.entries(nextSteps).map(([kind, nextStep]) => ({
    kind,
    severity,
    find: (_, { notReady }) => findingIf(kind in notReady, notReady[kind], nextStep),
  }));
}

export const READINESS_RULES = [...rulesOf('critical', CRITICAL), ...rulesOf('warning', WARNINGS)];

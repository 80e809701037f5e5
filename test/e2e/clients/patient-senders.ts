/** Makes the owners execute the runs of `cross-shard ring` even on a busy machine, where they would be taken back. */
import { type Plant, planted } from '../../support/planted-server.ts';

/** A sender waits for about a second before it takes a run back. */
export const PATIENT_SENDERS: Plant = {
  file: 'src/engine/dispatch/rings/run-sender.ts',
  text: 'spinLimits.ticketWorkMs',
  replacement: '2000',
};

/** Returns the start options for a server with PATIENT_SENDERS. */
export function withPatientSenders() {
  return planted([PATIENT_SENDERS], { SKEIN_ASSERT_LATCHES: 'yes' });
}

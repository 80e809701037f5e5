/** Arguments that several stream commands have in common, as COMMAND DOCS shows them. */
import { block, integer, oneOf, optional, several, text, token } from '../../engine/api/spec-parts.ts';

/** What becomes of deleted entries that groups still refer to. */
export const REFERENCES = optional(oneOf('condition', token('KEEPREF'), token('DELREF'), token('ACKED')));

export const IDS = { ...block('ids', integer('numids'), several(text('id'))), token: 'IDS' };

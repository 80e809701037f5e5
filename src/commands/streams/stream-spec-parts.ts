/** Arguments that several stream commands have in common, as COMMAND DOCS shows them. */
import { block, integer, oneOf, optional, several, text, token } from '../../engine/api/spec-parts.ts';

/** The option that controls the deletion of entries that consumer groups still reference. */
export const REFERENCES = optional(oneOf('condition', token('KEEPREF'), token('DELREF'), token('ACKED')));

export const IDS = { ...block('ids', integer('numids'), several(text('id'))), token: 'IDS' };

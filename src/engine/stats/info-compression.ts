/** The fields of INFO memory about string-compression. */

import { targetOf } from '../../storage/keyspace/compression/conversion-pass.ts';
import { COUNT } from '../../storage/keyspace/compression/frame-counts.ts';
import { listTargetOf, needsListConversion } from '../../storage/keyspace/compression/list-conversion-pass.ts';
import { SLOT_BYTES, STATE } from '../../storage/types/compression/dictionary-store.ts';
import type { InfoFields } from './info-fields.ts';
import type { InfoSource } from './info-source.ts';
import { sum } from './memory-use.ts';

/** `usedBytes` is used_memory. */
export function addCompressionFields({ spaces, settings }: InfoSource, fields: InfoFields, usedBytes: number): void {
  const compressor = spaces[0].compressor!;
  const { store, isOn } = compressor;
  const total = (at: number): number => sum(spaces, (space) => space.frameCounts!.words[at]);
  const [stored, original] = [total(COUNT.storedBytes), total(COUNT.originalBytes)];
  const slots = store.list(STATE.candidate, STATE.active, STATE.retired);
  const slotsIn = (state: number): number[] => slots.filter((slot) => store.stateOf(slot) === state);
  const isConverting = isOn
    ? spaces.some((space) => space.frameCounts!.words[COUNT.converted] !== targetOf(compressor)) ||
      slotsIn(STATE.retired).some((slot) => total(COUNT.bySlot + slot) > 0)
    : stored > 0;
  const listTarget = listTargetOf(spaces[0].values.limits);
  const convertsLists = spaces.some(({ frameCounts, values }) =>
    needsListConversion(frameCounts!.words[COUNT.convertedLists], values.compressedNodes.values, listTarget),
  );
  fields.add('string_compression', settings.flag('string-compression') ? 'yes' : 'no');
  fields.add('compressed_strings', total(COUNT.strings));
  fields.add('compressed_strings_bytes', stored);
  fields.add('compressed_strings_original_bytes', original);
  fields.add('compressed_strings_ratio', (stored === 0 ? 1 : original / stored).toFixed(2));
  fields.add(
    'used_memory_uncompressed',
    usedBytes + original - stored + sum(spaces, ({ values }) => values.compressedNodes.savedBytes),
  );
  fields.add('compression_dictionaries', slotsIn(STATE.active).length);
  fields.add('compression_dictionaries_bytes', SLOT_BYTES * slots.length);
  fields.add('compression_dictionary_scope', compressor.rules().coverage);
  fields.add('compression_converting', +(isConverting || convertsLists));
}

/**
 * The languages that Redis documents. Each example uses two forms of a word that the English stemmer does not reduce to
 * the same stem.
 */
import { runLines, type Section, UNSUPPORTED } from './examples.ts';

export const LANGUAGES: Section = {
  title: 'Languages',
  introduction: '`FT.CREATE … LANGUAGE` selects the Snowball stemmer. As in Redis, the stop words remain English.',
  inputs: ['language', 'document', 'query'],
  answers: ['hits', 'hits in English'],
  run(server, language, word, query) {
    server.call('HSET', 'w', 'f', word);
    return [language, 'english'].flatMap((name, i) =>
      runLines(server, `FT.CREATE j${i} LANGUAGE ${name} SCHEMA f TEXT ; FT.SEARCH j${i} ${query} LIMIT 0 0`),
    );
  },
  examples: [
    ['english', 'studies', 'studied', '1', '1', 'the default'],
    ...[
      ['arabic', 'الكتاب', 'كتاب'],
      ['armenian', 'աղոթքը', 'աղոթքով'],
      ['danish', 'hestene', 'hest'],
      ['dutch', 'boeken', 'boek'],
      ['finnish', 'talossa', 'talosta'],
      ['french', 'chevaux', 'cheval'],
      ['german', 'Häuser', 'Haus'],
      ['greek', 'άνθρωποι', 'άνθρωπος'],
      ['hindi', 'लड़कों', 'लड़का'],
      ['hungarian', 'házakban', 'ház'],
      ['indonesian', 'membaca', 'baca'],
      ['irish', 'bhfuinneog', 'fuinneog'],
      ['italian', 'parlavano', 'parlare'],
      ['lithuanian', 'knygomis', 'knyga'],
      ['nepali', 'घरहरू', 'घरमा'],
      ['norwegian', 'bilene', 'biler'],
      ['portuguese', 'falamos', 'falar'],
      ['romanian', 'lucrurile', 'lucrurilor'],
      ['russian', 'книгами', 'книга'],
      ['serbian', 'knjigama', 'knjiga'],
      ['spanish', 'corriendo', 'correr'],
      ['swedish', 'bilarna', 'bilen'],
      ['tamil', 'வீடுகள்', 'வீடு'],
      ['turkish', 'kitaplar', 'kitap'],
    ].map((inputs) => [...inputs, '1', '0', '']),
    ['basque', 'etxeak', 'etxea', UNSUPPORTED, '0', ''],
    ['catalan', 'cantava', 'cantar', UNSUPPORTED, '0', ''],
    ['yiddish', 'קינדער', 'קינד', UNSUPPORTED, '0', ''],
    ['chinese', '我喜欢编程', '编程', UNSUPPORTED, '0', ''],
  ],
};

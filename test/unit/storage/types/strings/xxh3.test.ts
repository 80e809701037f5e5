import { expect, it } from 'vitest';
import { digestText } from '../../../../../src/storage/types/strings/xxh3.ts';

/** The replies of DIGEST in Redis 8.8 for prefixes of `input`, keyed by length. */
const DIGESTS: Readonly<Record<number, string>> = {
  0: '2d06800538d394c2',
  1: 'c44bdff4074eecdb',
  2: '433ce72a5f67ae52',
  3: '6811538b444fc6dc',
  4: 'ed503340c589a28b',
  7: 'cf5c76090b0bca8f',
  8: 'e5b43ab074c9c13b',
  9: '552a491b8d6710bb',
  15: '077f5c0dc22e3749',
  16: '859ba6997decd140',
  17: '69045d3f17230d32',
  32: '23baf4a829075a4e',
  33: 'c02f96e85a09407f',
  64: '506f6dee958e6784',
  65: '71fbfd9793da8ce3',
  96: '033cbf23f5c2d15a',
  97: '732ac22f9f926aec',
  128: '6853a33e4fd9a34c',
  129: 'a25cde8c06e93f73',
  143: '8776acded753d5ca',
  144: '793e5daf463d6817',
  240: '2dfa07215431b770',
  241: '31eb3b17dd959cd3',
  255: '39fa5a857bc5c85c',
  256: '43027830642b4036',
  257: '803721126c41518c',
  1024: '3575d5bb31369451',
  1025: 'bff16004b83198e8',
  1088: 'c8481e4856d5925e',
  1089: '257246e351e54533',
  2048: 'b8a6783a12ef9051',
  5000: '7be4367a464b830b',
};

const input = Buffer.from(Array.from({ length: 5000 }, (_, i) => (i * 131 + (i >> 3) * 17) & 255));

it('matches the digests of Redis for each input length class', () => {
  const found = Object.keys(DIGESTS).map((length) => [length, digestText(input, 0, Number(length))]);
  expect(Object.fromEntries(found)).toEqual(DIGESTS);
});

it('reads a range of a buffer, aligned or not', () => {
  const shifted = Buffer.concat([Buffer.from('abc'), input]);
  for (const length of [0, 3, 8, 16, 128, 240, 241, 3000]) {
    expect(digestText(shifted, 3, 3 + length)).toBe(digestText(input, 0, length));
  }
});

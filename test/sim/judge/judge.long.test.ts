import { setImmediate as letAvaReport } from 'node:timers/promises';
import test from 'ava';
import { MISSED_CLEARING } from './missed-clearing.js';
import { MISSED_DELETION } from './missed-deletion.js';
import { MISSED_EDIT } from './missed-edit.js';
import { runJudge } from './run.js';
import { makeJudgeScenario } from './scenario.js';

/** The seeds that have found rare faults, by profile, and a sample of deploys. */
const KEPT_SEEDS: Readonly<Record<string, readonly number[]>> = {
  swarm: [
    171, 193, 253, 321, 1_832, 3_605, 900_135, 900_387, 900_832, 900_987, 901_304, 901_481, 902_477, 1_000_165,
    31_000_616, 52_000_505, 60_001_586, 60_001_640, 61_001_240, 61_001_331, 61_001_440, 61_001_703, 62_000_538,
    62_003_288, 63_000_004, 63_002_829, 64_000_139, 65_002_568, 65_004_716, 71_000_221, 71_000_472, 71_001_274,
    72_000_613, 72_001_385, 73_001_809, 74_000_004, 74_000_010, 74_000_184, 74_000_229, 76_001_535, 665_110_101,
    665_111_400, 665_111_555, 665_111_882, 84_000_265, 84_000_745, 85_000_699, 86_001_029, 87_001_786, 87_004_469,
    89_004_358, 90_003_199, 91_000_551, 94_002_757, 95_003_399, 96_003_578, 97_005_349, 99_000_522, 100_003_381,
    102_002_402, 103_001_138, 104_002_889, 105_003_981, 106_000_426, 108_001_273, 114_001_551, 115_003_594, 116_002_975,
    503_312_329, 122_001_538, 124_017_267, 125_001_175, 125_003_185, 128_000_421, 303_435_789, 163_744_819, 379_536_727,
    420_103_547, 390_782_169, 139_385_819, 998_962_801, 139_385_973, 998_961_329, 217_826_795, 821_942_865, 87_273_691,
    365_157_899, 371_112_925, 516_458_347, 681_436_061, 565_705_625, 233_952_829, 692_507_101, 472_123_509, 301_565_893,
    251_827_541, 318_354_273, 318_354_865, 875_490_241, 252_488_629,
  ],
  chain: [
    872_599_416, 572, 82_000_395, 82_000_454, 82_000_513, 92_000_100, 101_000_076, 107_002_832, 111_001_112,
    112_003_144, 117_001_848, 119_002_892, 120_000_852, 124_005_516, 124_005_724, 124_051_840, 126_003_532, 379_536_732,
    379_536_736, 53_438_392, 114_089_440, 139_385_024, 217_825_868, 328_583_564, 516_459_244, 222_149_540, 875_347_436,
    258_917_764, 233_058_160, 999_023_440, 54_855_308, 581_307_792, 750_279_156, 320_879_960, 320_880_192, 318_353_916,
    313_833_820, 733_000_244, 27_772_080, 584_817_708,
  ],
  progress: [
    1, 3, 21, 43, 47, 60, 142, 160, 174, 422, 478, 650, 2_402, 2_662, 2_862, 3_098, 145_863_994, 739_082_974,
    524_568_090, 966_270_186, 139_386_530, 563_349_374, 217_825_954, 87_273_290, 87_274_094, 56_481_990, 516_459_446,
    968_718_758, 371_752_438, 565_705_586, 275_611_994, 472_123_522, 318_354_118, 278_954_294, 501_976_954,
  ],
  deploy: [
    1, 2, 3, 4, 5, 6, 7, 8, 255, 335, 771_200_031, 771_200_351, 771_200_431, 771_200_527, 917_374_127, 472_123_567,
    275_613_143, 233_056_623, 344_404_423, 633_522_479, 258_915_327, 233_056_710, 548_394_047, 503_311_399, 645_239_615,
    20_891_335,
  ],
  unlabelled: [1, 2, 3, 4, 14, 22, 30, 709_905_551],
  large: [481_000_077, 630_930_571, 27_772_283],
  delayed: [694_267_917],
};

for (const [profile, seeds] of Object.entries(KEPT_SEEDS)) {
  for (const seed of seeds) {
    test.serial(`seed ${seed} of ${profile} breaks no rule`, async (t) => {
      await letAvaReport();
      t.deepEqual(runJudge(makeJudgeScenario(seed, profile)).violations, []);
    });
  }
}

test.serial('a node that has missed an edit does not serve the old text', (t) => {
  for (const scenario of MISSED_EDIT) t.deepEqual(runJudge(scenario).violations, []);
});

test.serial('a job is not lost whose id was freed on the other side of a partition', (t) => {
  t.deepEqual(runJudge(MISSED_CLEARING).violations, []);
});

test.serial('a deleted job does not return with a node that was down until its channel was forgotten', (t) => {
  t.deepEqual(runJudge(MISSED_DELETION).violations, []);
});

test.serial(
  'two nodes that could not serve while they were cut off cause no gap, in whichever order they return',
  async (t) => {
    const scenario = makeJudgeScenario(472_123_509, 'swarm');
    const faults = scenario.faults.slice(63, 65);
    t.like(faults[1], { kind: 'cut', nodes: [3, 1] });
    // with the last two seeds, owners with different tables close the same stamp
    for (const seed of [472_123_509, 472_123_521, 472_123_821, 472_123_893]) {
      await letAvaReport();
      t.deepEqual(runJudge({ ...scenario, seed, faults }).violations, []);
    }
  },
);

test.serial('the same seed gives the same run', (t) => {
  const [first, second] = [1, 2].map(() => runJudge(makeJudgeScenario(7, 'swarm')));
  t.is(first!.hash, second!.hash);
  t.deepEqual(first!.history, second!.history);
});

import { faultToleranceOverLinks } from "./links";
import { majorityOf, toleratedFailures } from "./majority";

const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

/** Each bit of `cuts` breaks the link of one pair. */
function linksOf(cuts: number): (one: number, other: number) => boolean {
  return (one, other) => {
    const [low, high] = one < other ? [one, other] : [other, one];
    return (cuts & (1 << ((high * (high - 1)) / 2 + low))) === 0;
  };
}

describe("the spare voters of a network with broken links", () => {
  it("are the usual ones while all pairs can talk", () => {
    for (const voters of range(10))
      for (const up of range(voters + 1))
        expect(faultToleranceOverLinks(range(up), voters, () => true)).toBe(toleratedFailures(up, voters));
  });

  it("are none if two of three voters talk only through the third", () => {
    expect(faultToleranceOverLinks(range(3), 3, linksOf(1))).toBe(0);
  });

  it("may all fail, in every network of five voters", () => {
    for (const cuts of range(2 ** 10)) {
      const canTalk = linksOf(cuts);
      const spare = faultToleranceOverLinks(range(5), 5, canTalk);
      const elects = (up: number[]): boolean =>
        up.some((one) => up.filter((other) => other === one || canTalk(one, other)).length >= majorityOf(5));
      const survivors = range(2 ** 5).map((lost) => range(5).filter((voter) => (lost & (1 << voter)) === 0));
      expect(spare >= 0).toBe(elects(range(5)));
      expect(survivors.filter((up) => 5 - up.length <= spare && !elects(up))).toEqual([]);
    }
  });
});

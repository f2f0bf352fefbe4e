import { utf8 } from "@quorate/base";
import { ChangeReport } from "./change-report";
import { parseChangeSelection } from "./change-selection";

describe("ChangeReport", () => {
  it("offers no undo for a modified Job or Pod, which the undo would leave alone", async () => {
    const report = new ChangeReport({
      selection: parseChangeSelection(undefined, { kubernetesNamespace: "shop" }),
      period: { since: undefined, until: undefined },
      compare: {},
      timesOf: () => Promise.resolve(undefined),
    });
    const write = (resource: string, after: string | undefined) => {
      const key = `/registry/${resource}/shop/a`;
      return {
        key,
        keyBytes: utf8(key),
        revision: 5,
        time: undefined,
        before: utf8("1"),
        after: after === undefined ? undefined : utf8(after),
      };
    };
    await report.add([write("jobs", "2"), write("pods", undefined), write("configmaps", "2")]);
    expect(report.counts).toMatchObject({ modified: 2, deleted: 1 });
    expect([...report.undoableKeys.keys()]).toEqual(["/registry/pods/shop/a", "/registry/configmaps/shop/a"]);
  });
});

import { filledObjects } from "../../testing/filled-objects";
import { decodeValue } from "./decode-value";

describe("decodeValue", () => {
  it.each(filledObjects())(
    "decodes $name to the JSON that Kubernetes writes for it",
    ({ protobuf, json }) => {
      expect(decodeValue(protobuf)).toEqual({ format: "protobuf", object: json });
    },
  );
});

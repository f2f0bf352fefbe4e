import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { KeyDetails } from "../parts/key-details";
import { KeyTree } from "../parts/key-tree";
import { Card, submitted } from "../parts/layout";
import { linkTo, type Place } from "../place";

export function KeysView({
  place,
  isEditing,
}: {
  readonly place: Place;
  readonly isEditing: boolean;
}): VNode {
  const { prefix = "", key } = place;
  const [changes, setChanges] = useState(0);
  const go = submitted((field) => {
    location.hash = linkTo({ ...place, key: undefined, [field("as")]: field("name") });
  });
  return (
    <div class="browser">
      <Card title="Keys">
        <form key={prefix} onSubmit={go}>
          <label class="field">
            Prefix or key <input name="name" defaultValue={prefix} autocapitalize="none" />
          </label>
          <button name="as" value="prefix">
            List prefix
          </button>
          <button name="as" value="key">
            Open key
          </button>
        </form>
        <div class="long">
          <KeyTree key={prefix} prefix={prefix} place={place} changes={changes} />
        </div>
      </Card>
      {key === undefined ? (
        <p class="quiet">
          Choose a key to see its value and history. Is a key gone? Enter its name and open it, or{" "}
          <a href={linkTo({ view: "watch", prefix })}>look for deletions</a>.
        </p>
      ) : (
        <KeyDetails
          key={key}
          name={key}
          isEditing={isEditing}
          changed={() => setChanges((count) => count + 1)}
        />
      )}
    </div>
  );
}

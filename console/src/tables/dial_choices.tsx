import { useOverview } from "../api/live.ts";
import { DIALS, type DialName, settingsOfDatabase } from "./dials.ts";

export type Wish = Partial<Record<DialName, string>>;

interface Properties {
  /** The setting of each dial that holds unless the wish has another one. */
  current: Record<DialName, string>;
  isDatabase: boolean;
  wish: Wish;
  /** The dials that a dry run has returned. The node also changes dials that the wish leaves open. */
  previewed: Record<DialName, string> | null;
  change: (wish: Wish) => void;
}

/** A choice for each dial. */
export function DialChoices({ current, isDatabase, wish, previewed, change }: Properties) {
  const regions = useOverview().regions.map((region) => region.name);
  return (
    <div class="choices">
      {DIALS.map(({ name, question, settings, words }) => {
        const chosen = previewed?.[name] ?? wish[name] ?? current[name];
        const all = [...new Set([current[name], ...settings(regions, current[name])])];
        const possible = isDatabase ? settingsOfDatabase(name, all, wish.writers ?? current.writers) : all;
        if (possible.length === 0) return null;
        const offered = [...new Set([...possible, chosen])].filter((setting) => setting !== "");
        const choose = (setting: string) => {
          // A database's choices for `ack` depend on its writers.
          const { [name]: _, ...others }: Wish = isDatabase && name === "writers" ? {} : wish;
          change(name in wish && setting === current[name] ? others : { ...others, [name]: setting });
        };
        return (
          <label key={name} class={chosen === current[name] ? undefined : "changed"}>
            <span>{question}</span>
            <select name={name} value={chosen} onChange={(event) => choose(event.currentTarget.value)}>
              {offered.map((setting) => (
                <option key={setting} value={setting}>
                  {words(setting)}
                </option>
              ))}
            </select>
            <code>
              {name} = {chosen}
            </code>
          </label>
        );
      })}
    </div>
  );
}

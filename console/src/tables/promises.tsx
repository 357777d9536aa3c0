import type { Explanation } from "../api/bodies.ts";
import { counted } from "../format.ts";
import { Facts } from "../parts/fact.tsx";
import { useSentence } from "../parts/prose.tsx";

/** The consequences of the dials for the users of a table; with `before` only those that would be different. */
export function Promises({ explanation, before }: { explanation: Explanation; before?: Explanation }) {
  const sentence = useSentence();
  const old = before === undefined ? null : new Map(answers(before, sentence));
  const facts = answers(explanation, sentence).filter(
    ([question, answer]) => old === null || old.get(question) !== answer,
  );
  if (facts.length === 0) return <p class="quiet">No guarantee would change.</p>;
  if (old === null) return <Facts facts={facts} />;
  return (
    <Facts
      facts={facts.map(([question, answer]) => [
        question,
        <>
          <del>{old.get(question)}</del> <ins>{answer}</ins>
        </>,
      ])}
    />
  );
}

function answers(told: Explanation, sentence: (text: string) => string): [string, string][] {
  const facts: [string, string][] = [
    ["In short", `${told.pacelc_words} (${told.pacelc})`],
    ["A write is executed by", told.decides],
    ["A write waits for", told.write_waits],
    ["A read waits for", told.read_waits],
    [
      "A read sees",
      told.sees_every_write ? "every acknowledged write" : "possibly not the latest writes of other regions",
    ],
    ["Lost if a region fails", told.rpo],
    ["Lost if a machine fails", told.rpo_machine],
    ["Writes continue", goOn(told.failures_write, told.regions)],
    ["Reads continue", goOn(told.failures_read, told.regions)],
  ];
  return facts.map(([question, answer]) => [question, sentence(answer)]);
}

function goOn(failures: number, regions: number): string {
  if (regions <= 1) return "while its only region is up";
  if (failures === 0) return "only while every required region is reachable";
  return `with up to ${counted(failures, "other region")} unreachable`;
}

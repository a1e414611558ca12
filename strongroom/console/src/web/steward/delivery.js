// Imports a folder of the console's machine.

import { confirm } from '../actions.js'
import { again, ask, call, once } from '../calls.js'
import { redraw } from '../cluster.js'
import { h, update } from '../dom.js'
import { bytes, count, plural, quoted, visible } from '../format.js'
import { attempt, button, field, form, save } from '../forms.js'
import { command, heading, icon, problem, quiet, share, table } from '../ui.js'
import { link } from './places.js'
import { banner } from './sets.js'
import { watch } from './watch.js'

const EMPTY = { folder: '', bucket: '', checksums: '', tag: 'v1', card: '', exclude: [], delete: false }
const FINDINGS = [
  { title: 'File', value: (it) => visible(it.name) },
  { title: 'Finding', value: (it) => it.finding.replaceAll('_', ' ') },
  { title: 'Why', value: (it) => it.detail, show: (it) => h('small', {}, visible(it.detail)) },
]
const SHOWN_ENTRIES = 1000
/** S3's rule for the name of a bucket. */
const NAME = /^(?!.*\.\.)(?!(\d+\.){3}\d+$)[a-z\d][a-z\d.-]{1,61}[a-z\d]$/
const NAME_RULE =
  'The name of a data set has 3 to 63 lower-case letters, digits, hyphens and single dots. It begins and ends with a letter or digit, and is no IP address.'

/** A browser tells no page where a file is, and it may run on another machine. So the console lists the folders. */
async function choose(values, name, start) {
  const dialog = document.getElementById('dialog')
  const failed = h('p', { role: 'alert', class: 'failed' })
  const { path, entries, total } = await call('folder', { path: start })
  const take = (chosen) => {
    values[name] = chosen
    dialog.close()
    redraw()
  }
  const entry = ([isFile, entry]) => {
    const chosen = `${path.replace(/\/$/, '')}/${entry}`
    const open = () => choose(values, name, chosen).catch(({ message }) => failed.replaceChildren(message))
    const text = visible(entry) + (isFile ? '' : '/')
    return h(
      'li',
      {},
      isFile && name === 'folder' ? quiet(text) : button(text, isFile ? () => take(chosen) : open, { class: 'plain' }),
    )
  }
  const listing = h('div')
  const search = (text) => {
    const found = entries.filter(([, it]) => it.toLowerCase().includes(text.toLowerCase()))
    const shown = found.slice(0, SHOWN_ENTRIES)
    update(listing, [
      h('ul', { class: 'files' }, [[false, '..'], ...shown].map(entry)),
      quiet([
        found.length > shown.length &&
          `These are the first ${count(shown.length)} of ${count(found.length)} by name. Search for the others. `,
        total > entries.length &&
          `Only the first ${count(entries.length)} of ${count(total)} are searched. You can also type a path into the form.`,
      ]),
    ])
  }
  search('')
  dialog.replaceChildren(
    h('h2', { id: 'dialog-title' }, visible(path)),
    h('input', {
      type: 'search',
      autocomplete: 'off',
      spellcheck: 'false',
      placeholder: 'Search this folder',
      'aria-label': 'Search this folder',
      oninput: ({ target }) => search(target.value),
    }),
    listing,
    failed,
    h(
      'div',
      { class: 'buttons' },
      button('Cancel', () => dialog.close()),
      name === 'folder' && button('Take this folder', () => take(path), { class: 'primary' }),
    ),
  )
  if (!dialog.open) dialog.showModal()
  dialog.querySelector('button').focus()
}

function line(it) {
  const word = (path) => (path.startsWith('~/') ? `~/${quoted(path.slice(2))}` : quoted(path))
  const options = [
    ...['checksums', 'tag', 'card'].map((name) => [name, it[name]]),
    ...it.exclude.map((one) => ['exclude', one]),
  ]
  const given = options.filter(([, value]) => value).map(([name, value]) => ` --${name} ${word(value)}`)
  return `strongroom dataset import ${word(it.folder || 'FOLDER')} ${quoted(`s3://${it.bucket || 'NAME'}`)}${given.join('')}${it.delete ? ' --delete' : ''}${it.create ? ' --create' : ''}`
}

function result({ delivery, is_running, progress, findings, finding_count, notes, summary, failure }, saveFindings) {
  const { bucket, tag } = delivery
  const [level, title] = is_running
    ? ['info', `Importing into ${bucket}`]
    : failure
      ? ['bad', 'The import is not complete']
      : ['good', 'The import is complete']
  const isDone = level === 'good'
  // A version that exists is only compared with the folder.
  const totals = summary?.dry_run ? undefined : summary
  return [
    h(
      'div',
      { class: `safety ${level}` },
      icon(level),
      h(
        'div',
        {},
        h('h2', { 'aria-live': 'polite' }, title),
        is_running &&
          h('p', {}, progress ? share(...progress, 'plain', ` of ${bytes(progress[1])}`) : 'Reading the folder…'),
        is_running && h('p', {}, 'You can close this tab. If the console stops, import the folder again: it goes on.'),
        summary?.dry_run && h('p', {}, `${tag} exists, so nothing was changed.`),
        failure && h('p', {}, visible(failure)),
        totals?.files >= 0 &&
          h(
            'p',
            {},
            `${plural(totals.files, 'file')}, ${bytes(totals.bytes)}: ${count(totals.sent_files)} sent, ${count(totals.unchanged_files)} there already.`,
          ),
        totals?.replaced_files > 0 && h('p', {}, `Replaced in the bucket: ${count(totals.replaced_files)}.`),
        totals?.only_in_bucket > 0 &&
          h(
            'p',
            {},
            `${isDone && delivery.delete ? 'Not in the folder, so deleted unless left out' : 'Only in the bucket'}: ${count(totals.only_in_bucket)}.`,
          ),
        isDone &&
          summary?.checksums === null &&
          h('p', {}, 'No list of checksums was used, so nothing shows that the supplier’s folder is complete.'),
        isDone &&
          summary?.checksums &&
          summary.unlisted_files > 0 &&
          h('p', {}, `In no list of checksums, so not checked: ${plural(summary.unlisted_files, 'file')}.`),
        [...notes, ...(totals?.left_behind ?? []).map((it) => `Left behind: ${it}`)].map((it) =>
          h('p', {}, visible(it)),
        ),
        isDone && h('p', {}, link({ page: 'about', bucket, version: tag }, `Open ${bucket} ${tag}`)),
      ),
    ),
    findings.length > 0 && table('findings', { columns: FINDINGS, rows: findings, what: 'findings' }),
    finding_count > findings.length && quiet(`These are the first of ${count(finding_count)} findings.`),
    findings.length > 0 && !is_running && h('p', {}, button('Save all findings', saveFindings)),
  ]
}

export function delivery(_, values) {
  const last = ask('last_import', {}, 1)
  if (!last.value) return [banner([]), heading('Take in a delivery'), problem(last, 'The last import is not known')]
  const before = last.value.delivery
  // Deleting is chosen anew for each import.
  if (!values.exclude)
    Object.assign(values, before ?? EMPTY, { leftOut: before?.exclude.join(', ') ?? '', delete: false })
  const stage = [before?.bucket, last.value.is_running, !last.value.progress]
  const { value: label, error } = before ? once(stage, () => call('label', before)) : {}
  if (label) watch({ bucket: before.bucket }, label)
  // Without a label, the bucket is not made yet, or may no longer be read.
  const shown = label ? last.value : { ...last.value, findings: [], finding_count: 0, summary: undefined }
  const asked = (create = false) => ({
    ...values,
    create,
    exclude: values.leftOut
      .split(',')
      .map((it) => it.trim())
      .filter(Boolean),
  })
  const begin = async (create) => {
    await call('import', asked(create))
    values.delete = false
    again(last)
  }
  const askToCreate = (newLabel) =>
    confirm({
      title: `Make a new data set ${values.bucket}?`,
      effects: [
        `It gets ${visible(newLabel)}.`,
        ['warn', 'If a data set of this name has a higher label, you cannot see it. Then cancel, and use that label.'],
      ],
      run: line(asked(true)).replace('strongroom ', ''),
      act: () => begin(true),
      confirm: 'Make it and import',
      done: 'The import has begun.',
    })
  const askToDelete = () =>
    confirm({
      title: `Make ${values.bucket} equal to this folder?`,
      effects: [['warn', 'Every object that the folder lacks is deleted.'], 'Existing versions keep their files.'],
      run: line(asked()).replace('strongroom ', ''),
      act: begin,
      confirm: 'Import and delete',
      done: 'The import has begun.',
    })
  const saveFindings = () => attempt(values, async () => save('findings.csv', `\ufeff${await call('findings')}`))
  const submit = async () => {
    if (!NAME.test(values.bucket)) throw new Error(NAME_RULE)
    const newLabel = await call('new_label', { bucket: values.bucket })
    if (newLabel) return askToCreate(newLabel)
    return values.delete ? askToDelete() : begin()
  }
  const path = (name, title, more) => {
    const open = () => choose(values, name, values[name] || values.folder).catch(() => choose(values, name, ''))
    return field(values, name, title, {
      beside: button('Choose…', open, { 'aria-label': `Choose the ${name}` }),
      ...more,
    })
  }
  return [
    banner([label]),
    heading('Take in a delivery'),
    h(
      'div',
      { class: 'stack' },
      before && result(shown, saveFindings),
      error && last.value.finding_count > 0 && problem({ error }, 'The findings are not shown'),
    ),
    h(
      'div',
      { class: 'sheet' },
      form(
        values,
        'Import',
        submit,
        path('folder', 'Folder', { required: true, hint: 'On the machine that runs the console' }),
        path('checksums', 'The supplier’s checksums', {
          hint: 'The whole path of a list or a table. Lists in the folder, such as SHA256SUMS, are always used',
        }),
        field(values, 'bucket', 'Data set', {
          required: true,
          hint: 'In lower case. A new one gets your label',
        }),
        field(values, 'tag', 'Version', {
          pattern: 'v[1-9][0-9]*',
          hint: 'Such as v1. It is made only if every file is right',
        }),
        path('card', 'Card', { hint: 'A file about licence, origin and purpose' }),
        field(values, 'leftOut', 'Leave out', { hint: 'Such as lost+found, *.tmp' }),
        field(values, 'delete', 'Delete what the folder lacks from the bucket. Only its versions keep those files', {
          type: 'checkbox',
        }),
      ),
    ),
    command(line(asked())),
  ]
}

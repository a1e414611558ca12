//! The names of versions in memory, and delete markers.

use super::state::State;
use messages::metadata::{
    DeleteObject, DeletedObject, ListVersions, LocatedVersion, Lookup, MetadataError,
    ObjectVersion, SetTags, VersionEntry, VersionPage, VersionTags, Versioning, WallTime,
};
use types::id::VersionId;
use types::name::ObjectKey;
use types::size::ByteCount;

#[derive(Clone, Copy)]
pub(super) struct NamedVersion {
    name: ObjectVersion,
    id: VersionId,
    /// When it was created, if it is a delete marker.
    marker: Option<WallTime>,
}

impl State {
    /// Names a new version or delete marker. It is the current one.
    pub(super) fn add_name(
        &mut self,
        key: &ObjectKey,
        id: VersionId,
        marker: Option<WallTime>,
    ) -> ObjectVersion {
        let name = match self.versioning {
            Versioning::Enabled => ObjectVersion::Id(id),
            _ => ObjectVersion::Null,
        };
        self.remove_name(key, name);
        let versions = self.names.entry(key.clone()).or_default();
        versions.push(NamedVersion { name, id, marker });
        self.update_head(key);
        name
    }

    /// Removes a version for good. The newest one that is left becomes the current one.
    pub(super) fn remove_name(
        &mut self,
        key: &ObjectKey,
        name: ObjectVersion,
    ) -> Option<NamedVersion> {
        let versions = self.names.get_mut(key)?;
        let at = versions.iter().position(|version| version.name == name)?;
        let removed = versions.remove(at);
        self.update_head(key);
        Some(removed)
    }

    fn update_head(&mut self, key: &ObjectKey) {
        match self.names.get(key).and_then(|versions| versions.last()) {
            Some(current) if current.marker.is_none() => {
                self.heads.insert(key.clone(), current.id);
            }
            _ => drop(self.heads.remove(key)),
        }
    }

    /// A version with data, or the current one.
    fn named(
        &self,
        key: &ObjectKey,
        name: Option<ObjectVersion>,
    ) -> Result<NamedVersion, MetadataError> {
        let versions = self.names.get(key).map_or(&[][..], Vec::as_slice);
        let found = match name {
            None => versions.last().ok_or(MetadataError::NoSuchObject),
            Some(name) => versions
                .iter()
                .find(|version| version.name == name)
                .ok_or(MetadataError::NoSuchVersion),
        };
        let found = *found?;
        match found.marker {
            None => Ok(found),
            Some(modified) => Err(MetadataError::DeleteMarker {
                version: found.name,
                modified,
            }),
        }
    }

    fn shown_name(&self, version: NamedVersion) -> Option<ObjectVersion> {
        (self.versioning != Versioning::Unversioned).then_some(version.name)
    }

    pub(super) fn lookup_version(
        &mut self,
        lookup: Lookup,
        name: Option<ObjectVersion>,
    ) -> Result<LocatedVersion, MetadataError> {
        let found = self.named(&lookup.key, name)?;
        Ok(LocatedVersion {
            object: self.locate(lookup, found.id, true)?,
            version: self.shown_name(found),
        })
    }

    pub(super) fn delete_version(
        &mut self,
        request: &DeleteObject,
        name: Option<ObjectVersion>,
        marker: VersionId,
    ) -> Result<(), MetadataError> {
        self.check(&request.key, &request.condition)?;
        let deleted = match name {
            None => {
                let created = WallTime(self.next());
                DeletedObject {
                    version: Some(self.add_name(&request.key, marker, Some(created))),
                    marker: true,
                }
            }
            Some(name) => {
                let removed = self.remove_name(&request.key, name);
                DeletedObject {
                    version: removed.map(|version| version.name),
                    marker: removed.is_some_and(|version| version.marker.is_some()),
                }
            }
        };
        self.deleted.insert(marker, deleted);
        Ok(())
    }

    /// All versions with the prefix, on one page.
    pub(super) fn list_versions(&self, list: &ListVersions) -> VersionPage {
        let mut entries = Vec::new();
        for (key, versions) in &self.names {
            if !key.as_str().starts_with(&list.prefix) {
                continue;
            }
            for (at, version) in versions.iter().rev().enumerate() {
                entries.push(self.entry(key, *version, at == 0));
            }
        }
        VersionPage {
            entries,
            truncated: false,
            last: None,
        }
    }

    fn entry(&self, key: &ObjectKey, listed: NamedVersion, current: bool) -> VersionEntry {
        let (key, version) = (key.clone(), listed.name);
        if let Some(modified) = listed.marker {
            return VersionEntry::DeleteMarker {
                key,
                version,
                current,
                modified,
            };
        }
        let object = &self.versions[&listed.id];
        VersionEntry::Object {
            key,
            version,
            current,
            length: ByteCount::new(object.length()),
            modified: object.modified,
            etag: object.attributes.etag.clone(),
            checksums: Vec::new(),
            owner: None,
            storage_class: Default::default(),
        }
    }

    pub(super) fn set_version_tags(
        &mut self,
        request: &SetTags,
        name: Option<ObjectVersion>,
    ) -> Result<(), MetadataError> {
        let id = self.named(&request.key, name)?.id;
        let version = self.versions.get_mut(&id).expect("a named version exists");
        version.tags = request.tags.clone();
        Ok(())
    }

    pub(super) fn version_tags(
        &self,
        key: &ObjectKey,
        name: Option<ObjectVersion>,
    ) -> Result<VersionTags, MetadataError> {
        let found = self.named(key, name)?;
        Ok(VersionTags {
            version: self.shown_name(found),
            tags: self.versions[&found.id].tags.clone(),
        })
    }
}

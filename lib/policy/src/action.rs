//! The actions of S3, and of trust policies, that policies may name. An action that does not exist is a mistake: a
//! statement that denies it would deny nothing.

/// In lower case. From AWS's list of actions for S3, those on buckets and objects, and those on whole accounts.
const ACTIONS: &str = "\
abortmultipartupload associateaccessgrantsidentitycenter bypassgovernanceretention createaccessgrant \
createaccessgrantsinstance createaccessgrantslocation createaccesspoint createaccesspointforobjectlambda createbucket \
createbucketmetadatatableconfiguration createjob createmultiregionaccesspoint createstoragelensgroup deleteaccessgrant \
deleteaccessgrantsinstance deleteaccessgrantsinstanceresourcepolicy deleteaccessgrantslocation deleteaccesspoint \
deleteaccesspointforobjectlambda deleteaccesspointpolicy deleteaccesspointpolicyforobjectlambda deletebucket \
deletebucketmetadatatableconfiguration deletebucketpolicy deletebucketwebsite deletejobtagging \
deletemultiregionaccesspoint deleteobject deleteobjecttagging deleteobjectversion deleteobjectversiontagging \
deletestoragelensconfiguration deletestoragelensconfigurationtagging deletestoragelensgroup describejob \
describemultiregionaccesspointoperation dissociateaccessgrantsidentitycenter getaccelerateconfiguration getaccessgrant \
getaccessgrantsinstance getaccessgrantsinstanceforprefix getaccessgrantsinstanceresourcepolicy getaccessgrantslocation \
getaccesspoint getaccesspointconfigurationforobjectlambda getaccesspointforobjectlambda getaccesspointpolicy \
getaccesspointpolicyforobjectlambda getaccesspointpolicystatus getaccesspointpolicystatusforobjectlambda \
getaccountpublicaccessblock getanalyticsconfiguration getbucketabac getbucketacl getbucketcors getbucketlocation \
getbucketlogging getbucketmetadatatableconfiguration getbucketnotification getbucketobjectlockconfiguration \
getbucketownershipcontrols getbucketpolicy getbucketpolicystatus getbucketpublicaccessblock getbucketrequestpayment \
getbuckettagging getbucketversioning getbucketwebsite getdataaccess getencryptionconfiguration \
getintelligenttieringconfiguration getinventoryconfiguration getjobtagging getlifecycleconfiguration \
getmetricsconfiguration getmultiregionaccesspoint getmultiregionaccesspointpolicy \
getmultiregionaccesspointpolicystatus getmultiregionaccesspointroutes getobject getobjectacl getobjectattributes \
getobjectlegalhold getobjectretention getobjecttagging getobjecttorrent getobjectversion getobjectversionacl \
getobjectversionattributes getobjectversionforreplication getobjectversiontagging getobjectversiontorrent \
getreplicationconfiguration getstoragelensconfiguration getstoragelensconfigurationtagging getstoragelensdashboard \
getstoragelensgroup initiatereplication listaccessgrants listaccessgrantsinstances listaccessgrantslocations \
listaccesspoints listaccesspointsforobjectlambda listallmybuckets listbucket listbucketmultipartuploads \
listbucketversions listcalleraccessgrants listjobs listmultipartuploadparts listmultiregionaccesspoints \
liststoragelensconfigurations liststoragelensgroups listtagsforresource objectowneroverridetobucketowner \
pausereplication putaccelerateconfiguration putaccessgrantsinstanceresourcepolicy \
putaccesspointconfigurationforobjectlambda putaccesspointpolicy putaccesspointpolicyforobjectlambda \
putaccesspointpublicaccessblock putaccountpublicaccessblock putanalyticsconfiguration putbucketabac putbucketacl \
putbucketcors putbucketlogging putbucketnotification putbucketobjectlockconfiguration putbucketownershipcontrols \
putbucketpolicy putbucketpublicaccessblock putbucketrequestpayment putbuckettagging putbucketversioning \
putbucketwebsite putencryptionconfiguration putintelligenttieringconfiguration putinventoryconfiguration putjobtagging \
putlifecycleconfiguration putmetricsconfiguration putmultiregionaccesspointpolicy putobject putobjectacl \
putobjectlegalhold putobjectretention putobjecttagging putobjectversionacl putobjectversiontagging \
putreplicationconfiguration putstoragelensconfiguration putstoragelensconfigurationtagging replicatedelete \
replicateobject replicatetags restoreobject submitmultiregionaccesspointroutes tagresource untagresource \
updatebucketmetadatainventorytableconfiguration updatebucketmetadatajournaltableconfiguration updatejobpriority \
updatejobstatus updateobjectencryption updatestoragelensgroup";

/// The same for those that builds before feature level 11 refuse, also in a stored policy.
const LEVEL_11_ACTIONS: &str = "\
allowvendedlogdeliveryforresource deleteobjectannotation deleteobjectversionannotation getbucketdefaultstorageclass \
getincompleteupload getobjectannotation getobjectversionannotation getobjectversionannotationforreplication \
listobjectannotations listobjectversionannotations putbucketdefaultstorageclass putobjectannotation \
putobjectversionannotation replicateobjectannotation updateaccessgrantslocation \
updatebucketmetadataannotationtableconfiguration";

/// The names of all actions, in lower case.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    names_before_level_11().chain(LEVEL_11_ACTIONS.split(' '))
}

pub(crate) fn names_before_level_11() -> impl Iterator<Item = &'static str> {
    ACTIONS.split(' ')
}

/// Whether one of [`names`] is about an object, and not about a bucket or an account.
pub(crate) fn is_on_object(name: &str) -> bool {
    const OTHERS: [&str; 7] = [
        "abortmultipartupload",
        "bypassgovernanceretention",
        "getincompleteupload",
        "initiatereplication",
        "listmultipartuploadparts",
        "replicatedelete",
        "replicatetags",
    ];
    let is_setting = name.contains("objectlambda") || name.contains("bucketobject");
    (name.contains("object") && !is_setting) || OTHERS.contains(&name)
}

/// The actions of STS that a trust policy may name, in lower case.
pub(crate) const OF_TRUST: [&str; 6] = [
    "assumerole",
    "assumerolewithsaml",
    "assumerolewithwebidentity",
    "setcontext",
    "setsourceidentity",
    "tagsession",
];

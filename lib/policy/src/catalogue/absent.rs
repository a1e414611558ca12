//! Condition keys that AWS knows and no request here has. They describe what does not exist in Strongroom, such as
//! private networks of AWS, organizations, access points, MFA, SAML, and tags of users.

/// Global keys, and those of S3, IAM and STS. `aws:ResourceTag/` and `s3:BucketTag/` are absent on AWS, too, unless a
/// bucket has attribute-based access control enabled.
pub(super) const KEYS: &str = "\
aws:AssumedRoot aws:CalledVia aws:CalledViaAWSMCP aws:CalledViaFirst aws:CalledViaLast aws:ChatbotSourceArn \
aws:Ec2InstanceSourcePrivateIPv4 aws:Ec2InstanceSourceVpc aws:IsMcpServiceAction aws:MultiFactorAuthAge \
aws:PrincipalOrgID aws:PrincipalOrgPaths aws:PrincipalServiceName aws:PrincipalServiceNamesList aws:PrincipalTag/ \
aws:ResourceOrgID aws:ResourceOrgPaths aws:ResourceTag/ aws:SignInSessionArn aws:SourceAccount aws:SourceArn \
aws:SourceIdentity aws:SourceOrgID aws:SourceOrgPaths aws:SourceOwner aws:SourceVpc aws:SourceVpcArn aws:SourceVpce \
aws:VpceAccount aws:VpceOrgID aws:VpceOrgPaths aws:VpcSourceIp iam:AccountPropertyNamespaces \
iam:AssociatedResourceArn iam:AWSServiceName iam:DelegationDuration iam:DelegationRequestOwner iam:FIDO-certification \
iam:FIDO-FIPS-140-2-certification iam:FIDO-FIPS-140-3-certification iam:NotificationChannel iam:OrganizationsPolicyId \
iam:PassedToService iam:PermissionsBoundary iam:RegisterSecurityKey iam:ResourceTag/ iam:RoleTemplateARN \
iam:ServiceSpecificCredentialAgeDays iam:ServiceSpecificCredentialServiceName iam:TemplateArn s3:AccessGrantScope \
s3:AccessGrantsInstanceArn s3:AccessGrantsLocationScope s3:AccessPointNetworkOrigin s3:AccessPointTag/ \
s3:annotation-prefix s3:BucketTag/ s3:DataAccessPointAccount s3:DataAccessPointArn s3:deliverySourceArn \
s3:destinationRegion s3:ExistingJobOperation s3:ExistingJobPriority s3:InventoryAccessibleOptionalFields \
s3:isReplicationPauseRequest s3:JobSuspendedCause s3:logType s3:max-annotation-results s3:object-lock-event-hold \
s3:object-lock-event-hold-duration-days s3:RequestJobOperation s3:RequestJobPriority s3:resourceArnBeingAuthorized \
s3:x-amz-object-if-match saml:aud saml:cn \
saml:commonName saml:doc saml:eduorghomepageuri saml:eduorgidentityauthnpolicyuri saml:eduorglegalname \
saml:eduorgsuperioruri saml:eduorgwhitepagesuri saml:edupersonaffiliation saml:edupersonassurance \
saml:edupersonentitlement saml:edupersonnickname saml:edupersonorgdn saml:edupersonorgunitdn \
saml:edupersonprimaryaffiliation saml:edupersonprimaryorgunitdn saml:edupersonprincipalname \
saml:edupersonscopedaffiliation saml:edupersontargetedid saml:givenName saml:iss saml:mail saml:name \
saml:namequalifier saml:organizationStatus saml:primaryGroupSID saml:sub saml:sub_type saml:surname saml:uid \
saml:x500UniqueIdentifier sts:AWSServiceName sts:DurationSeconds sts:IdentityTokenAudience sts:RequestContext/ \
sts:RequestContextProviders sts:SigningAlgorithm sts:SourceIdentity sts:TaskPolicyArn sts:TransitiveTagKeys";

/// The prefixes of the other services that have condition keys. Their keys are accepted under any name, so that a
/// policy for several services can be stored as it is.
pub(super) const SERVICES: &str = "\
a4b account acm acm-pca agent-registry agentaccess-mcp aidevops airflow amplifyuibuilder aoss apigateway \
application-autoscaling apprunner appstream appsync arc-zonal-shift artifact autoscaling aws-external-anthropic \
aws-marketplace backup batch bedrock bedrock-agentcore bedrock-mantle billingconductor cases catalog cleanrooms-ml \
cloud9 cloudformation cloudshell cloudwatch codebuild codecommit codeconnections codestar-connections \
codestar-notifications cognito-identity cognito-identity-auth cognito-identity-unauth comprehend compute-optimizer \
config connect continuum dataexchange datapipeline datazone dax deadline devops-guru dms drs ds-data dsql dynamodb \
ebs ec2 ec2-instance-connect ecr ecr-public ecs eks elasticache elasticbeanstalk elasticfilesystem \
elasticloadbalancing elasticmapreduce emr-containers es events execute-api fis fsx gameliftstreams geo glacier glue \
groundstation health identitycenter identitystore imagebuilder interconnect iot iotanalytics iotfleetwise \
iotmanagedintegrations iotsitewise iottwinmaker iotwireless kafka kinesis kms lakeformation lambda lex \
license-manager logs lookoutequipment mediaconvert medical-imaging memorydb mgh mgn mpa neptune-db neptune-graph \
networkmanager nimble oam observabilityadmin organizations partnercentral partnercentral-account-management \
payment-cryptography pi proton qapps qldb quicksight ram rbin rds redshift redshift-data redshift-serverless \
refactor-spaces resource-explorer-2 route53 route53-recovery-cluster route53profiles rtbfabric s3-object-lambda \
s3-outposts s3express s3files s3tables s3vectors sagemaker secretsmanager securityhub serverlessrepo servicecatalog \
servicediscovery servicequotas ses signer signin sns ssm sso states swf synthetics timestream-influxdb transcribe \
transfer user-subscriptions vpc-lattice vpc-lattice-svcs wafv2 wellarchitected wisdom workmail workspaces xray";
